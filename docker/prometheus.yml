global:
  scrape_interval: 5s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: trandb
    basic_auth:
      username: prometheus
      password_file: /run/secrets/metrics
    static_configs:
      - targets: ["node1:7402", "node2:7402", "node3:7402"]
