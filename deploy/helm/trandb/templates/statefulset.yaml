{{- $name := include "trandb.name" . -}}
{{- $current := include "trandb.currentReplicas" . | atoi -}}
{{- $shutdownSeconds := div (add .Values.config.shutdown.delay_ms .Values.config.shutdown.drain_ms) 1000 -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "trandb.metadata" (list . "") | nindent 2 }}
  {{- if gt $current (int .Values.replicas) }}
  annotations:
    trandb/decommissioned: {{ $current }} to {{ .Values.replicas }} in revision {{ .Release.Revision }}
  {{- end }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # No node becomes ready alone. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels:
      {{- include "trandb.nodeLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "trandb.nodeLabels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        checksum/config: {{ include (print .Template.BasePath "/configmap.yaml") . | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      terminationGracePeriodSeconds: {{ add .Values.safeToStopSeconds $shutdownSeconds 15 }}
      {{- include "trandb.pod" . | nindent 6 }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        {{- range $key, $action := dict "topology.kubernetes.io/zone" .Values.zoneSpread "kubernetes.io/hostname" "ScheduleAnyway" }}
        - topologyKey: {{ $key }}
          maxSkew: 1
          whenUnsatisfiable: {{ $action }}
          labelSelector:
            matchLabels:
              {{- include "trandb.nodeLabels" $ | nindent 14 }}
        {{- end }}
      containers:
        - name: trandb
          {{- include "trandb.container" . | nindent 10 }}
          args: [--config, /etc/trandb/config/node.toml]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            # These four take precedence over the variables of the image, and over the file.
            - name: TRANDB_NODE__INSECURE
              value: "false"
            - name: TRANDB_NODE__DATA_DIR
              value: /data/node
            - name: TRANDB_NODE__ADVERTISE
              value: $(POD_NAME).{{ include "trandb.nodeDomain" . }}
            - name: TRANDB_HTTP__HOSTS
              value: {{ include "trandb.clientHosts" . | fromYamlArray | join "," | quote }}
            - name: TRANDB_NODE__ZONE
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
            # This ConfigMap exists once the cluster has been bootstrapped.
            - name: TRANDB_NODE__BOOTSTRAP
              valueFrom:
                configMapKeyRef: {name: {{ $name }}-join-only, key: bootstrap, optional: true}
            - name: TRANDB_ADDR
              value: $(TRANDB_NODE__ADVERTISE)
            {{- include "trandb.clientEnv" . | nindent 12 }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.backup.credentialsSecret }}
          envFrom:
            - secretRef: {name: {{ . }}}
          {{- end }}
          ports:
            - {name: native, containerPort: 7400}
            - {name: peer, containerPort: 7401}
            - {name: https, containerPort: 7402}
            - {name: grpc, containerPort: 7404}
            - {name: postgres, containerPort: 7405}
            - {name: probe, containerPort: 7406}
          # There is no liveness probe, because restarting a busy node adds to the load of the others.
          readinessProbe:
            httpGet: {port: probe, path: /readyz}
            periodSeconds: 2
            timeoutSeconds: 2
          lifecycle:
            preStop:
              httpGet: {port: probe, path: "/safe-to-stop?wait={{ .Values.safeToStopSeconds }}s"}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/trandb/config, readOnly: true}
            - {name: secrets, mountPath: /etc/trandb/secrets, readOnly: true}
            {{- if .Values.backup.credentialsSecret }}
            - {name: backup-credentials, mountPath: /etc/trandb/backup-credentials, readOnly: true}
            {{- end }}
            {{- if .Values.backup.existingClaim }}
            - {name: backups, mountPath: /backups}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: config
          configMap: {name: {{ $name }}}
        - name: secrets
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: {{ include "trandb.tlsSecret" . }}
                  items:
                    - {key: ca.crt, path: ca.pem}
                    - {key: tls.crt, path: node.pem}
                    - {key: tls.key, path: node.key}
              {{- include "trandb.configSecrets" . | nindent 14 }}
              {{- with .Values.backup.keySecret }}
              - secret:
                  name: {{ . }}
                  items: [{key: key, path: backup-key}]
              {{- end }}
        {{- with .Values.backup.credentialsSecret }}
        - name: backup-credentials
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: {{ . }}}
        {{- end }}
        {{- with .Values.backup.existingClaim }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ . }}}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.persistence.size }}}
