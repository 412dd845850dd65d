{{- if .Values.scaleDownGuard }}
{{- $policy := printf "%s.%s.scale-down" (include "trandb.name" .) .Release.Namespace -}}
# Replicas may drop only in an update that also changes the annotation trandb/decommissioned to "OLD to NEW [remark]".
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $policy }}
  labels:
    {{- include "trandb.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ .Release.Namespace | quote }}
    resourceRules:
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [statefulsets, statefulsets/scale]
        resourceNames: [{{ include "trandb.name" . }}]
  variables:
    - name: before
      expression: oldObject.?spec.?replicas.orValue(0)
    - name: after
      expression: object.?spec.?replicas.orValue(0)
    - name: oldNote
      expression: oldObject.metadata.?annotations[?'trandb/decommissioned'].orValue('')
    - name: note
      expression: object.metadata.?annotations[?'trandb/decommissioned'].orValue('')
  validations:
    - expression: >-
        variables.after >= variables.before ||
        variables.after >= 3 && variables.note != variables.oldNote &&
        variables.note.matches('^[0-9]+ to ' + string(variables.after) + '( |$)') &&
        int(variables.note.split(' ')[0]) >= variables.before
      message: TranDB nodes must be decommissioned first. Use `helm upgrade --set replicas=N`, or see docs/administration/deployment.md.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $policy }}
  labels:
    {{- include "trandb.labels" . | nindent 4 }}
spec:
  policyName: {{ $policy }}
  validationActions: [Deny]
{{- end }}
