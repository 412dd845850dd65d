{{- if .Values.scaleDownGuard }}
{{- $name := include "trandb.name" . }}
{{- $policy := printf "%s.%s.rollback" $name .Release.Namespace -}}
# Refuses the first hook of a rollback that would decommission only some of the nodes that it removes.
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
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [configmaps]
        resourceNames: [{{ $name }}-rollback]
  validations:
    - expression: int(object.data.replicas) >= {{ .Values.replicas }}
      message: >-
        TranDB nodes must be decommissioned first. End the pending rollback with
        `helm rollback {{ .Release.Name }} {{ .Release.Revision }}`, and then use `helm upgrade --set replicas=N`.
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
