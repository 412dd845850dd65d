{{- define "trandb.managedSettings" -}}
node:
  seeds: {{ include "trandb.seeds" (list . 7401) | splitList "," | toJson }}
  join_file: /etc/trandb/secrets/join-token
  bootstrap: all
native: {addr: "0.0.0.0:7400"}
peer: {addr: "0.0.0.0:7401"}
http: {addr: "0.0.0.0:7402"}
grpc: {addr: "0.0.0.0:7404"}
postgres: {addr: "0.0.0.0:7405"}
probe: {addr: "0.0.0.0:7406"}
tls:
  dir: /etc/trandb/secrets
  clients: optional
auth:
  admin_user: {{ .Values.auth.adminUser | quote }}
  admin_password_file: /etc/trandb/secrets/admin-password
{{- if .Values.encryption.existingSecret }}
storage:
  key_file: /etc/trandb/secrets/storage-key
{{- end }}
{{- end -}}

apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "trandb.metadata" (list . "") | nindent 2 }}
data:
  {{- /* toToml would write the integers of a values file as floats. */}}
  node.toml: |
    {{- range $section, $settings := mergeOverwrite (include "trandb.keptSettings" . | fromYaml) (deepCopy .Values.config) (include "trandb.managedSettings" . | fromYaml) }}
    [{{ $section }}]
    {{- range $key, $value := $settings }}
    {{ $key }} = {{ eq $key "min_version" | ternary (toString $value) $value | toJson }}
    {{- end }}
    {{- end }}
