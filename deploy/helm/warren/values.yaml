# Number of nodes. Under load, new nodes take over a share of the queues. Before you lower it, read docs/operate/deploying.md.
replicas: 3

# Set these first: build an image with `make image IMAGE=...` and push it to your registry.
# The default cannot be pulled, because the domain .invalid is reserved and never resolves.
image:
  repository: build-it-first.invalid/warren
  tag: "" # defaults to the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Tools that render the chart without access to the cluster, such as Argo CD, generate new Secrets on every render.
# With those tools, create the Secrets yourself and set auth.existingSecret and cluster.existingSecret.

# The administrator that is created when the cluster first starts.
auth:
  username: admin
  password: "" # if empty, a password is generated and stored in the Secret <name>-auth
  existingSecret: "" # a Secret with the keys username and password

# A Secret <name>-topology with the HTTP API's address and the administrator's credentials, for the connectionSecret of
# RabbitMQ's messaging topology operator. It cannot be combined with auth.existingSecret. See docs/operate/operators.md.
topologyOperator:
  secret: {enabled: false}

cluster:
  # Number of new nodes that form the cluster together. It must be more than half of replicas, so that two clusters cannot form.
  # Raise it for 6 or more nodes. Otherwise leave it unchanged when you scale, because a change causes a rolling restart.
  expect: 3
  # A Secret whose key "secret" holds the cluster secret, which authenticates and encrypts traffic between nodes. If empty, one is generated.
  # The optional key "secondary-secret" is for changing the secret. See docs/operate/security.md.
  existingSecret: ""
  # How long a node may be down before it is removed from the cluster, such as 1h. If empty, nodes are never removed automatically.
  forgetAfter: ""

# Makes a new release the warm standby of another cluster. See docs/operate/standby.md.
# These values apply only at installation. To change them later, run warrenctl follow.
standby:
  primaryUrls: [] # management URLs of the primary, such as https://east.example.org:15671
  ownUrls: [] # management URLs at which the primary can reach this release
  existingSecret: "" # a Secret with the keys username and password, of a user of the primary with the tag standby
  caKey: "" # the key in that Secret, such as ca.crt, of the CA certificates that verify both clusters; if empty, the system's
  maxLag: "" # the lag, such as 5m and at least 5s, at which the primary blocks publishers; if empty, never
  allowPlaintext: false # permit http:// URLs, which send the password and all messages unencrypted

# An S3-compatible store for the older messages of tiered streams. See docs/operate/tiering.md.
# The other values need url. In the pods, warrenctl uses the same endpoint and credentials for backups to s3:// URLs.
objectStore:
  url: "" # such as s3://bucket/prefix; the bucket must exist
  endpoint: "" # such as https://s3.example.org:9000; if empty, Amazon S3
  region: "" # such as eu-west-1
  # A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. The pods read it when they start.
  # To use an IAM role instead, leave it empty and set serviceAccountName.
  existingSecret: ""
  instanceCredentials: false # use the role of the EC2 instance if there are no other credentials
  addressing: "" # virtual, path or auto: where requests name the bucket; if empty, auto
  encryption: "" # AES256, aws:kms or aws:kms:dsse; if empty, the bucket's default
  kmsKeyId: "" # ID or ARN of the key for an encryption with KMS
  scrubRate: "" # bytes per second that a node reads to verify objects, such as 4MiB; "0" disables that; if empty, 1MiB
  scrubInterval: "" # time between two verifications of all objects, such as 30d; if empty, 7d

# Protocols besides AMQP 0-9-1. Each one adds its port to the pods, the Services and the NetworkPolicy, and its TLS port if tls is set.
# STOMP and MQTT are also served over WebSocket on the management port, at /ws/stomp and /ws/mqtt.
protocols:
  stomp: {enabled: false} # 61613, TLS 61614
  mqtt: {enabled: false} # 1883, TLS 8883
  webStomp: {enabled: false} # STOMP over WebSocket on RabbitMQ's port: 15674, TLS 15673
  webMqtt: {enabled: false} # MQTT over WebSocket on RabbitMQ's port: 15675, TLS 15676
  webAmqp: {enabled: false} # AMQP 0-9-1 over WebSocket at /ws/amqp on the management port
  stream: # RabbitMQ's stream protocol: 5552, TLS 5551
    enabled: false
    # The host that stream clients connect to, such as the name of a load balancer. $(NODE) stands for the pod's name.
    # Clients inside the Kubernetes cluster need none.
    advertisedHost: ""
    advertisedPort: 0 # set these if clients reach that host on other ports
    advertisedTlsPort: 0
  webSocketOrigins: [] # origins of the web pages that may connect, such as https://app.example.org

# Extra lines for warren.conf, in rabbitmq.conf syntax. See docs/reference/configuration.md.
config: ""
# Extra environment variables for the container.
env: []
# Extra volumes and mounts, for example for a definitions file (load_definitions) or CA certificates.
volumes: []
volumeMounts: []

# User and group ID of the nodes. The default matches RabbitMQ's image. Change it if a security policy requires an ID above 10000.
user: 999

# There is no CPU limit, because a throttled node looks dead to the other nodes.
resources:
  requests: {cpu: 500m, memory: 1Gi, ephemeral-storage: 64Mi}
  limits: {memory: 1Gi, ephemeral-storage: 1Gi}

persistence:
  size: 10Gi
  storageClass: "" # if empty, the default storage class
  # Set log.size to put the message log on a separate volume. 1Gi is then enough for persistence.size.
  # You can set this only at installation, because Kubernetes cannot add volumes to an existing StatefulSet.
  log: {size: "", storageClass: ""}

# The TLS certificate for clients and the management UI. Name a Secret with tls.crt and tls.key, or enable cert-manager.
# The nodes load a renewed certificate without a restart.
tls:
  existingSecret: ""
  certManager:
    enabled: false
    issuerRef: {name: "", kind: ClusterIssuer}
    dnsNames: [] # in addition to the DNS names of the Services

# The Service that clients connect to.
service:
  type: ClusterIP
  annotations: {}
  externalTrafficPolicy: "" # for a LoadBalancer or NodePort; Local preserves client IP addresses
  # An additional Service for each node, named after its pod. In the annotations, $(NODE) is replaced with that name.
  perNode: {enabled: false, type: ClusterIP, annotations: {}, externalTrafficPolicy: ""}

# How strictly the pods are spread across machines and zones.
spread:
  hosts: preferred # or required, which needs one machine per node
  zones: ScheduleAnyway # or DoNotSchedule

podAnnotations: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
serviceAccountName: "" # an existing ServiceAccount, such as one that is bound to an IAM role for objectStore
# A terminating pod waits until every queue would keep its majority without it. The wait is limited to this value minus 60 s.
terminationGracePeriodSeconds: 120

# Each list holds NetworkPolicy peers, such as {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}
networkPolicy:
  enabled: true
  clients: [] # peers that may use AMQP and the enabled protocols; if empty, all
  management: [] # peers that may use the management UI and the HTTP API; if empty, the same as clients
  standby: [] # the other cluster of a standby pair, which may also use the HTTP API; set it in both releases
  metrics: [] # peers that may scrape metrics; if empty, all

# A ServiceMonitor and alert rules for the Prometheus Operator, and a dashboard for Grafana's sidecar.
metrics:
  serviceMonitor: {enabled: false, interval: 15s, labels: {}}
  rules: {enabled: false, labels: {}}
  dashboards: {enabled: false, labels: {grafana_dashboard: "1"}}
