{{/* What exists in the cluster. All lookups are empty under `helm template`. */}}

{{/* The second lookup needs cluster-wide rights, and runs only if the namespace does not exist yet. */}}
{{- define "trandb.isConnected" -}}
{{ if or (lookup "v1" "ServiceAccount" .Release.Namespace "default") (lookup "v1" "Namespace" "" "default") }}true{{ end }}
{{- end }}

{{- define "trandb.currentReplicas" -}}
{{ lookup "apps/v1" "StatefulSet" .Release.Namespace (include "trandb.name" .) | dig "spec" "replicas" 0 }}
{{- end }}

{{/* The running nodes' number of partitions, as settings. Without it, finalizing an upgrade would change their placement. */}}
{{- define "trandb.keptSettings" -}}
{{- $running := lookup "v1" "ConfigMap" .Release.Namespace (include "trandb.name" .) | dig "data" "node.toml" "" }}
{{- with regexFind "(?m)^partitions = [0-9]+$" $running | trimPrefix "partitions = " }}
node: {partitions: {{ . }}}
{{- end }}
{{- end }}

{{/* The highest ordinal that has a data volume, plus one. */}}
{{- define "trandb.claimedReplicas" -}}
{{- $prefix := printf "data-%s-" (include "trandb.name" .) }}
{{- $count := 0 }}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
  {{- if regexMatch (printf "^%s[0-9]+$" $prefix) .metadata.name }}
    {{- $count = trimPrefix $prefix .metadata.name | atoi | add1 | max $count }}
  {{- end }}
{{- end }}
{{- $count }}
{{- end }}

{{/* Takes the root context and a Secret's name. Yields its data as JSON, which is empty only if it may be generated. */}}
{{- define "trandb.keptSecret" -}}
{{- $root := first . }}
{{- if not (include "trandb.isConnected" $root) }}
  {{- fail "without access to the cluster, every rendering would generate new secrets: set auth.existingSecret, and tls.existingSecret or tls.certManager.issuerRef" }}
{{- end }}
{{- $data := lookup "v1" "Secret" $root.Release.Namespace (last .) | dig "data" dict }}
{{- if and (not $data) (include "trandb.claimedReplicas" $root | atoi) }}
  {{- fail (printf "data volumes exist, but the Secret %s is missing: restore it, or set an existingSecret" (last .)) }}
{{- end }}
{{- toJson $data }}
{{- end }}
