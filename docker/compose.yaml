# Three nodes, Prometheus and Grafana on this machine:
#
#   TRANDB_PEER_SECRET=$(openssl rand -hex 32) TRANDB_METRICS_PASSWORD=$(openssl rand -hex 32) TRANDB_PASSWORD=… \
#       docker compose -f docker/compose.yaml up --build
#
# TRANDB_PASSWORD is the password of the user admin. The first start sets it; later ones need the current one.
# HTTP of the nodes: localhost:7402, 7412, 7422. SQL: localhost:7405, 7415, 7425. Grafana: localhost:3000.
# Ports are published on loopback only, because connections are not encrypted.

name: trandb

x-node: &node
  build:
    context: ..
    dockerfile: docker/Dockerfile
  image: trandb
  restart: unless-stopped
  # Longer than shutdown.drain_ms, so that a node can finish.
  stop_grace_period: 40s
  secrets: [peer, admin]
  healthcheck:
    test: ["CMD", "/usr/local/bin/trandb", "--user=admin", "--password-file=/run/secrets/admin", "health"]
    interval: 5s
    timeout: 3s
    retries: 12

x-environment: &environment
  TRANDB_NODE__SEEDS: node1:7401,node2:7401,node3:7401
  TRANDB_NATIVE__ADDR: 0.0.0.0:7400
  TRANDB_PEER__ADDR: 0.0.0.0:7401
  TRANDB_HTTP__ADDR: 0.0.0.0:7402
  TRANDB_PEER__SECRET_FILE: /run/secrets/peer
  TRANDB_AUTH__ADMIN_PASSWORD_FILE: /run/secrets/admin

x-command: &command
  image: trandb
  pull_policy: never
  entrypoint: ["/usr/local/bin/trandb", "--addr=node1,node2,node3", "--user=admin", "--password-file=/run/secrets/admin"]
  secrets: [admin, metrics]

services:
  node1:
    <<: *node
    environment: { <<: *environment, TRANDB_NODE__ADVERTISE: node1 }
    ports: ["127.0.0.1:7400:7400", "127.0.0.1:7402:7402", "127.0.0.1:7404:7404", "127.0.0.1:7405:7405"]
    volumes: ["node1:/data"]
  node2:
    <<: *node
    environment: { <<: *environment, TRANDB_NODE__ADVERTISE: node2 }
    ports: ["127.0.0.1:7410:7400", "127.0.0.1:7412:7402", "127.0.0.1:7414:7404", "127.0.0.1:7415:7405"]
    volumes: ["node2:/data"]
  node3:
    <<: *node
    environment: { <<: *environment, TRANDB_NODE__ADVERTISE: node3 }
    ports: ["127.0.0.1:7420:7400", "127.0.0.1:7422:7402", "127.0.0.1:7424:7404", "127.0.0.1:7425:7405"]
    volumes: ["node3:/data"]

  # Prometheus signs in as a user without a role. Each start sets its password.
  metrics-user:
    <<: *command
    command: ["user", "create", "prometheus", "--if-not-exists"]
    depends_on: { node1: { condition: service_healthy } }
  metrics-password:
    <<: *command
    command: ["user", "alter", "prometheus", "--new-password-file=/run/secrets/metrics"]
    depends_on: { metrics-user: { condition: service_completed_successfully } }

  prometheus:
    image: prom/prometheus:v3.5.0
    secrets: [metrics]
    depends_on: { metrics-password: { condition: service_completed_successfully } }
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus:/prometheus

  grafana:
    image: grafana/grafana:12.1.0
    ports: ["127.0.0.1:3000:3000"]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
    volumes:
      - ./grafana/provisioning:/etc/grafana/provisioning:ro
      - ./grafana/dashboards:/var/lib/grafana/dashboards:ro

volumes:
  node1:
  node2:
  node3:
  prometheus:

secrets:
  peer:
    environment: TRANDB_PEER_SECRET
  admin:
    environment: TRANDB_PASSWORD
  metrics:
    environment: TRANDB_METRICS_PASSWORD
