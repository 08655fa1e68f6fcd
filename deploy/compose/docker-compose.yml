# Three nodes behind a load balancer:
#
#   docker compose up
#
# AMQP is on port 5672, STOMP on 61613, MQTT on 1883, the stream protocol on 5552 and the management UI on 15672
# (user guest, password guest).
# The management port also serves WebSocket at /ws/stomp, /ws/mqtt and /ws/amqp.
# The image is built from source unless `make image` has already built it.
# --profile monitoring adds Prometheus on port 9090 and Grafana on port 3000.
# To add an object store, and move the older messages of streams to it:
#
#   WARREN_TIERING=on docker compose --profile tiering up

x-node: &node
  image: &image "${WARREN_IMAGE:-warren}"
  pull_policy: never # the image is built locally
  env_file: "tiering/${WARREN_TIERING:-off}.env" # a profile can add services, but cannot change the settings of others
  environment:
    WARREN_EXPECT: "3"
    WARREN_SEEDS: node1:7946,node2:7946,node3:7946
    WARREN_ENABLED_PLUGINS: rabbitmq_stomp,rabbitmq_mqtt,rabbitmq_stream,rabbitmq_web_amqp
    # Stream clients connect to the address that the nodes advertise, so all nodes advertise the balancer.
    # For clients on other machines, set WARREN_STREAM_HOST to this machine's name. For containers of this project, set it to balancer.
    WARREN_STREAM_ADVERTISED_HOST: "${WARREN_STREAM_HOST:-localhost}"
    WARREN_STREAM_ADVERTISED_PORT: "${WARREN_STREAM_PORT:-5552}"
    WARREN_WEBSOCKET_ORIGINS: "${WARREN_WEBSOCKET_ORIGINS:-}"
    # With pause_minority, a node that is cut off closes its clients. See docs/operate/operations.md.
    WARREN_CLUSTER_PARTITION_HANDLING: "${WARREN_CLUSTER_PARTITION_HANDLING:-ignore}"
    # The default secret is public. If other users can start containers on this network, set
    # WARREN_SECRET in a .env file in this directory. Generate a value with: openssl rand -hex 32
    WARREN_SECRET: "${WARREN_SECRET:-to try it out on one machine}"
    # Set only while you change the secret. See docs/operate/security.md.
    WARREN_SECONDARY_SECRET: "${WARREN_SECONDARY_SECRET:-}"
  healthcheck:
    test: ["CMD", "rabbitmq-diagnostics", "-q", "check_ready"]
    interval: 5s
    timeout: 10s
    retries: 24
  restart: unless-stopped
  stop_grace_period: 60s

services:
  # Only node1 builds the image, because concurrent builds of one image conflict. The other
  # services depend on node1, so the image is built before they start.
  node1:
    <<: *node
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
      args: [PGO] # PGO=off in the environment compiles without profile-guided optimization
    hostname: node1
    volumes: ["node1:/var/lib/warren"]
  node2:
    <<: *node
    depends_on: [node1]
    hostname: node2
    volumes: ["node2:/var/lib/warren"]
  node3:
    <<: *node
    depends_on: [node1]
    hostname: node3
    volumes: ["node3:/var/lib/warren"]

  balancer:
    image: *image
    pull_policy: never
    command: ["balance", "--nodes", "node1,node2,node3", "--port", "5672", "--port", "15672", "--port", "61613", "--port", "1883",
      "--port", "${WARREN_STREAM_PORT:-5552}=5552"]
    healthcheck:
      disable: true
    ports:
      - "${WARREN_AMQP_PORT:-5672}:5672"
      - "${WARREN_MANAGEMENT_PORT:-15672}:15672"
      - "${WARREN_STOMP_PORT:-61613}:61613"
      - "${WARREN_MQTT_PORT:-1883}:1883"
      # To publish this port on one address only, set WARREN_STREAM_BIND to that address and a colon.
      - "${WARREN_STREAM_BIND:-}${WARREN_STREAM_PORT:-5552}:${WARREN_STREAM_PORT:-5552}"
    depends_on:
      node1: {condition: service_healthy}
      node2: {condition: service_healthy}
      node3: {condition: service_healthy}
    restart: unless-stopped

  prometheus:
    image: prom/prometheus:v3.5.0
    profiles: ["monitoring"]
    ports: ["9090:9090"]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../prometheus:/etc/prometheus/rules:ro

  grafana:
    image: grafana/grafana:12.1.1
    profiles: ["monitoring"]
    ports: ["3000:3000"]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
    volumes:
      - ./grafana:/etc/grafana/provisioning:ro
      - ../grafana:/var/lib/grafana/dashboards:ro

  # One SeaweedFS process with one copy of each object, which is enough to try tiering. Only containers of this project can reach it.
  store:
    image: chrislusf/seaweedfs:4.18
    profiles: ["tiering"]
    env_file: tiering/on.env # SeaweedFS takes its credentials from the same variables as the nodes
    entrypoint: ["weed", "server", "-dir=/data", "-ip=127.0.0.1", "-s3", "-s3.ip.bind=0.0.0.0", "-s3.port.iceberg=0",
      "-volume.max=0", "-volume.preStopSeconds=0", "-master.volumeSizeLimitMB=256"]
    healthcheck: # also creates the bucket
      test: ["CMD-SHELL", "echo s3.bucket.list | weed shell | grep -qw warren || { echo s3.bucket.create -name warren | weed shell; false; }"]
      interval: 5s
      timeout: 20s
      retries: 24
    volumes: ["store:/data"]
    restart: unless-stopped

  # Sets the policy and exits. Any other policy that matches a stream takes precedence.
  tiering-policy:
    image: *image
    pull_policy: never
    profiles: ["tiering"]
    command: ["ctl", "set_policy", "tiering", ".*", '{"local-max-length-bytes": ${WARREN_LOCAL_BYTES:-1000000000} }',
      "--apply-to", "streams", "--priority=-1"]
    environment:
      WARREN_URL: http://guest:guest@node1:15672
    healthcheck:
      disable: true
    depends_on:
      node1: {condition: service_healthy}
      node2: {condition: service_healthy}
      node3: {condition: service_healthy}
      store: {condition: service_healthy}
    restart: on-failure

volumes:
  node1:
  node2:
  node3:
  store:
