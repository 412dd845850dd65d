image:
  # Required. No image is published: build docker/Dockerfile and push it to your registry.
  repository: ""
  # Empty: the chart's appVersion. May end with @sha256:DIGEST.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Nodes, at least three. Lowering it decommissions the last nodes, and then deletes their volumes.
replicas: 3

# Refuse to scale down without decommissioning. Installs a ValidatingAdmissionPolicy, which needs cluster-wide rights.
scaleDownGuard: true

# Node settings by section, as in config/node.toml. The schema refuses secrets and those that the chart manages.
# An upgrade keeps the running `node.partitions` unless it is given here.
config:
  shutdown:
    delay_ms: 5000
    drain_ms: 30000

auth:
  adminUser: admin
  # A Secret with the keys admin-password, join-token (at least 16 characters) and, for the ServiceMonitor,
  # metrics-password. Empty: generated once.
  existingSecret: ""

# By default, the chart generates a certificate authority and a node certificate once.
tls:
  # Validity of the generated certificates.
  days: 3650
  # Further DNS names by which clients connect.
  extraHosts: []
  # A Secret with ca.crt, tls.crt and tls.key. The certificate must be valid for server and client authentication, and for
  # node.trandb.internal, NAME.NAMESPACE.svc.DOMAIN and *.NAME-nodes.NAMESPACE.svc.DOMAIN.
  existingSecret: ""
  certManager:
    # A private issuer that fills ca.crt, such as {kind: Issuer, name: trandb-ca}. Whoever may use it can pose as a node.
    issuerRef: {}

encryption:
  # A Secret whose entry `key` encrypts the data at rest. It can be set only at installation.
  existingSecret: ""

# Kubernetes does not allow these to change after installation. To grow a volume, edit its claim.
persistence:
  size: 20Gi
  # Empty: the default class. It should have volumeBindingMode: WaitForFirstConsumer.
  storageClass: ""

backup:
  # s3://, gs:// or az:// URLs, or directories under /backups. This schedule replaces all others in the cluster.
  # Emptying the list leaves it running: end it with `trandb job cancel`.
  destinations: []
  # In UTC.
  cron: "0 3 * * *"
  keep: 30d
  # A Secret whose entry `key` encrypts the backups. Required unless plaintext is true.
  keySecret: ""
  plaintext: false
  # A Secret with environment variables for the nodes, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  # Its entries are also files in /etc/trandb/backup-credentials, which GOOGLE_APPLICATION_CREDENTIALS can name.
  credentialsSecret: ""
  # A ReadWriteMany claim to mount at /backups.
  existingClaim: ""

# These two need the Prometheus Operator.
serviceMonitor:
  # Also creates the user `prometheus`, without roles.
  enabled: false
  interval: 30s
  labels: {}
prometheusRule:
  # The rules cover every TranDB cluster that a Prometheus scrapes, so enable them in one release.
  enabled: false
  labels: {}

service:
  type: ClusterIP
  annotations: {}

serviceAccount:
  annotations: {}

# A node uses up to 70 % of the memory limit.
resources:
  requests:
    cpu: "1"
    memory: 2Gi
  limits:
    memory: 2Gi

# DoNotSchedule keeps the zones even. Use ScheduleAnyway if the machines have no topology.kubernetes.io/zone label.
zoneSpread: DoNotSchedule

# How long a terminating pod waits until the other nodes can serve without it. It then stops regardless.
safeToStopSeconds: 120

# Part of each node's name, so it cannot change after installation.
clusterDomain: cluster.local

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
