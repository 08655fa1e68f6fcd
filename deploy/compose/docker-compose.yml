# Three nodes behind a balancer:
#
#   docker compose up
#
# AMQP is on port 5672, the management page on 15672, user guest, password guest. The
# image is built from the sources, unless `make image` has made one. With --profile monitoring,
# Prometheus is on port 9090 and Grafana, with the dashboard, on 3000.

x-node: &node
  image: &image "${WARREN_IMAGE:-warren}"
  environment:
    WARREN_EXPECT: "3"
    WARREN_SEEDS: node1:7946,node2:7946,node3:7946
    # Everybody knows this one. Where others may start containers in this network, put
    # your own into a file .env beside this one: WARREN_SECRET=... (openssl rand -hex 32)
    WARREN_SECRET: "${WARREN_SECRET:-to try it out on one machine}"
  healthcheck:
    test: ["CMD", "rabbitmq-diagnostics", "-q", "check_ready"]
    interval: 5s
    timeout: 10s
    retries: 24
  restart: unless-stopped
  stop_grace_period: 60s

services:
  # It alone builds the image: two that build the same one at once disturb each other. The
  # others never look for it elsewhere, and name node1, so that it is built for them, too.
  node1:
    <<: *node
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
    hostname: node1
    volumes: ["node1:/var/lib/warren"]
  node2:
    <<: *node
    pull_policy: never
    depends_on: [node1]
    hostname: node2
    volumes: ["node2:/var/lib/warren"]
  node3:
    <<: *node
    pull_policy: never
    depends_on: [node1]
    hostname: node3
    volumes: ["node3:/var/lib/warren"]

  balancer:
    image: *image
    pull_policy: never
    command: ["balance", "--nodes", "node1,node2,node3", "--port", "5672", "--port", "15672"]
    healthcheck:
      disable: true
    ports:
      - "${WARREN_AMQP_PORT:-5672}:5672"
      - "${WARREN_MANAGEMENT_PORT:-15672}:15672"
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

volumes:
  node1:
  node2:
  node3:
