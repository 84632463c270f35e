# See docs/operations/kubernetes.md.

image:
  # Build the image from the Dockerfile, and push it to your own registry.
  repository: quorate
  # The default is the chart's appVersion.
  tag: ''
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Before you lower this, let the members with the highest numbers leave.
replicas: 3
# The number of pods that form the cluster, for the first installation only. With 0, a pod can only join.
expect: 0

# The name of the cluster and of its Services; the default is the name of the release. A release that names another release here adds its
# pods to that one's cluster.
cluster: ''
# The failure domain of this release's pods. They run only on Kubernetes nodes with this topology.kubernetes.io/zone.
zone: ''

# The names of Secrets that you create. An empty name turns that protection off, which for peer and auth also needs
# settings.QUORATE_INSECURE.
secrets:
  # The key "secret" holds the secret of the peer links.
  peer: quorate-peer
  # The key "auth.json" holds the file that `quorate token` writes.
  auth: quorate-auth
  # The keys "tls.crt" and "tls.key" hold the certificate. Commands that you run in a pod also need the authority, in "ca.crt".
  tls: quorate-tls

redis:
  # Serves Redis clients on port 7482.
  enabled: true
  # Also answers as a Redis Sentinel on port 26379.
  sentinel: true

# Listens on IPv6 as well as IPv4. Set it if the pods' first or only address is an IPv6 address. The Services use the first
# address family of the Kubernetes cluster.
ipv6: false

# Further settings as environment variables, such as QUORATE_RESP_DATABASES: 0=cache,1=locks. The pods' grace period is 20 seconds
# longer than QUORATE_DRAIN_MS.
settings: {}

# Kubernetes does not let an upgrade change these.
storage:
  size: 20Gi
  # The default is the default class of the Kubernetes cluster.
  className: ''

# The memory budget is 75% of the limit, up to 4 GiB, unless QUORATE_MEMORY_BYTES_MAX sets it. A CPU limit would delay heartbeats.
resources:
  requests: { cpu: 250m, memory: 2Gi }
  limits: { memory: 2Gi }

# "required" gives each pod a machine of its own. "preferred" lets pods share one, and so lets them fail together.
antiAffinity: required
nodeSelector: {}
tolerations: []
priorityClassName: ''
podAnnotations: {}
podLabels: {}
clusterDomain: cluster.local
