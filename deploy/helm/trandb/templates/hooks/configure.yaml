{{- /* Applies the values that are stored in the database. Every step is idempotent. */}}
{{- $steps := list }}
{{- $files := list }}

{{- if .Values.serviceMonitor.enabled }}
  {{- $password := "--new-password-file=/etc/trandb/secrets/metrics-password" }}
  {{- $steps = append $steps (list "metrics-user" "user" "create" "prometheus" "--if-not-exists" $password) }}
  {{- $steps = append $steps (list "metrics-password" "user" "alter" "prometheus" "--roles=" $password) }}
  {{- $files = append $files (dict "secret" (include "trandb.authSecret" .) "key" "metrics-password" "path" "metrics-password") }}
{{- end }}

{{- $backup := .Values.backup }}
{{- if $backup.destinations }}
  {{- $key := "--plaintext" }}
  {{- if $backup.keySecret }}
    {{- $key = "--key-file=/etc/trandb/secrets/backup-key" }}
    {{- $files = append $files (dict "secret" $backup.keySecret "key" "key" "path" "backup-key") }}
  {{- end }}
  {{- $step := list "backup-schedule" "backup" "schedule" "--replace" "--cron" $backup.cron "--keep" $backup.keep $key }}
  {{- $steps = append $steps (concat $step $backup.destinations) }}
{{- end }}

{{- if $steps -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "trandb.metadata" (list . "-configure") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-weight: "3"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  template:
    {{- include "trandb.jobPod" (dict "root" . "steps" $steps "files" $files) | nindent 4 }}
{{- end }}
