# The manual is man/kubernetes.md. values.schema.json refuses unknown keys and unsafe values.

# 1, 3, 5 or 7. Change it with `helm upgrade`, not with `kubectl scale`.
replicas: 3

# Whether an upgrade waits until the cluster can spare a member. Turn it off to upgrade a cluster that has no quorum.
upgradeCheck: true

image:
  # No image is published. Build one from the Containerfile and push it to your registry.
  repository: localhost/etcd
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

# The names and the domain are part of the members' addresses, so they cannot change after the installation.
# Default name: RELEASE-etcd, or RELEASE if that contains "etcd".
fullnameOverride: ""
clusterDomain: cluster.local

# One volume per member. The chart never deletes one. Leave room for a second copy of the store, which a repair needs.
storage:
  size: 8Gi
  # Default: the default StorageClass.
  className: ""

# A port uses TLS if it has either an existingSecret (with tls.crt, tls.key and ca.crt) or the issuerRef of a cert-manager issuer
# that fills in ca.crt, as in {name: etcd-ca, kind: Issuer}.
tls:
  client:
    existingSecret: ""
    issuerRef: {}
    # Whether clients need a certificate signed by ca.crt.
    requireCertificate: true
  # Cannot be turned on or off after the installation.
  peer:
    existingSecret: ""
    issuerRef: {}
    # The peer port accepts only certificates for this name. Default: peer.NAME-headless.NAMESPACE.svc.CLUSTERDOMAIN, which the
    # peer certificate's wildcard covers.
    allowedName: ""

auth:
  # A Secret with the password of the user root. If set, that user is created and authentication is enabled. Needs tls.peer.
  existingSecret: ""
  passwordKey: password
  # Allows that without tls.peer, for volumes whose peer URLs are already http. The peer port then gives all data without a login.
  allowPlainPeers: false

backup:
  # s3://bucket/prefix, or file:///backup/etcd together with existingClaim.
  url: ""
  keep: 7d
  # A ReadWriteMany claim, which all members mount at /backup.
  existingClaim: ""
  # A Secret whose entries become environment variables, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  credentialsSecret: ""
  # A Secret with the encryption keys in its entry "keys".
  keySecret: ""

# A PodMonitor and a PrometheusRule. Needs the Prometheus operator.
monitoring:
  enabled: false
  # The labels by which your Prometheus selects them.
  labels: {}
  interval: 15s

# Admits only this release's members to the peer port. The client and metrics ports stay open.
networkPolicy:
  enabled: true

# required: one member per node. preferred: members may share a node, and then fail together.
antiAffinity: required
nodeSelector: {}
tolerations: []
priorityClassName: ""

resources:
  requests:
    cpu: 100m
    memory: 256Mi

# Set all three to null where the platform assigns them, as OpenShift does.
podSecurityContext:
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532

serviceAccount:
  # For example eks.amazonaws.com/role-arn, for a backup to S3.
  annotations: {}
# For the members' pods.
podAnnotations: {}
# For the Jobs and their pods, as in {sidecar.istio.io/inject: "false"}.
jobAnnotations: {}
# For all pods.
podLabels: {}

# More volumes for the members, as in a pod's volumes and a container's volumeMounts.
extraVolumes: []
extraVolumeMounts: []

# More flags of the server, without the dashes, as in {auto-compaction-retention: 1h, quota-backend-bytes: 4294967296}.
flags: {}
# More environment variables, as in a container's env. Use flags instead of ETCD_ variables.
env: []
