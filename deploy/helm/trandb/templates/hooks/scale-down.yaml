{{- /* A rollback to this revision passes the scale-down guard with its annotation, so it runs these hooks too. */}}
{{- $leaving := untilStep (int .Values.replicas) (include "trandb.currentReplicas" . | atoi) 1 | reverse }}
{{- if $leaving }}
{{- $steps := list }}
{{- range $leaving }}
  {{- $host := include "trandb.nodeHost" (list $ .) }}
  {{- $steps = append $steps (list (printf "node-%d" .) "cluster" "decommission" $host "--yes" "--if-member") }}
{{- end -}}
# A rollback runs the hooks that were rendered for the size at that time. The guard refuses this object if the release has
# grown beyond that size, which ends the rollback before any node is decommissioned.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "trandb.metadata" (list . "-rollback") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-rollback
    helm.sh/hook-weight: "-10"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
data:
  replicas: {{ include "trandb.currentReplicas" . | quote }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "trandb.metadata" (list . "-decommission") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # A retry could start after Helm has given up, when nobody expects nodes to leave.
  backoffLimit: 0
  template:
    {{- include "trandb.jobPod" (dict "root" . "steps" $steps) | nindent 4 }}
{{- range $leaving }}
---
# A decommissioned node's volume can never rejoin. Helm deletes its claim to make room for this placeholder, which binds
# to nothing and is deleted in turn. No pod needs access to the Kubernetes API for that.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ include "trandb.name" $ }}-{{ . }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "trandb.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: ""
  selector:
    matchLabels: {trandb/placeholder: "true"}
  resources:
    requests: {storage: {{ $.Values.persistence.size }}}
{{- end }}
{{- end }}
