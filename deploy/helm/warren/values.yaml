# Nodes of the cluster. More of them take their share by themselves; before there are fewer, see docs/deploying.md.
replicas: 3

# Set these first. The project publishes no image: build one with `make image IMAGE=...` and push it to your registry.
image:
  repository: warrenmq/warren
  tag: "" # the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Who renders the chart without a cluster to look at, as Argo CD does, gets other Secrets each time: make them yourself,
# and name them in auth.existingSecret and cluster.existingSecret.

# The first user, made with the cluster. existingSecret has the keys username and password.
auth:
  username: admin
  password: "" # made up, and kept in the Secret <name>-auth
  existingSecret: ""

cluster:
  # So many fresh nodes form the cluster together. It is more than half of replicas, so that never two do:
  # from 6 nodes on raise it, too. Else leave it when you scale, as a change restarts every node, one after another.
  expect: 3
  # The nodes know each other by this secret, and encrypt what they say. existingSecret has the key secret.
  existingSecret: ""
  # How long a node may be gone until the cluster forgets it, as in 1h; empty: until somebody says so.
  forgetAfter: ""

# Lines of warren.conf, in rabbitmq.conf's grammar: docs/configuration.md.
config: ""
# More environment of the container.
env: []
# More files, and where they are: definitions to import, say (load_definitions), or whose certificates to trust.
volumes: []
volumeMounts: []

# The user and group that the nodes run as. RabbitMQ's image has 999 as well, so that its volumes can be used;
# where a policy asks for one above 10000, name that.
user: 999

# No limit of processor time: being throttled looks like being dead to the other nodes.
resources:
  requests: {cpu: 500m, memory: 1Gi, ephemeral-storage: 64Mi}
  limits: {memory: 1Gi, ephemeral-storage: 1Gi}

persistence:
  size: 10Gi
  storageClass: "" # the cluster's default
  # With a size the log, which has all messages, is on a volume of its own, a fast one perhaps. Of the other
  # 1Gi will do. It is decided with the installation, as Kubernetes adds no volumes to nodes that are there.
  log: {size: "", storageClass: ""}

# Certificates for clients and for the management page: a Secret with tls.crt and tls.key, or one that
# cert-manager makes. A new one counts without a restart.
tls:
  existingSecret: ""
  certManager:
    enabled: false
    issuerRef: {name: "", kind: ClusterIssuer}
    dnsNames: [] # beside those of the Services

# What clients connect to.
service:
  type: ClusterIP
  annotations: {}
  externalTrafficPolicy: "" # of a LoadBalancer or NodePort; Local: the nodes see the clients' own addresses
  # One more for each node, named like its pod, for who wants to reach a certain one. In the annotations $(NODE) is its name.
  perNode: {enabled: false, type: ClusterIP, annotations: {}, externalTrafficPolicy: ""}

# How strictly nodes are kept apart; hosts: required needs as many machines as there are nodes.
spread:
  hosts: preferred
  zones: ScheduleAnyway

podAnnotations: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
# A minute less is how long a pod that is deleted waits until no queue needs it for its majority.
terminationGracePeriodSeconds: 120

# Others are named as in a NetworkPolicy: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}
networkPolicy:
  enabled: true
  clients: [] # who may reach AMQP; empty: everybody
  management: [] # who may reach the management page and the HTTP API; empty: those of clients
  metrics: [] # who may reach the metrics; empty: everybody

# For the Prometheus operator, and Grafana's sidecar.
metrics:
  serviceMonitor: {enabled: false, interval: 15s, labels: {}}
  rules: {enabled: false, labels: {}}
  dashboards: {enabled: false, labels: {grafana_dashboard: "1"}}
