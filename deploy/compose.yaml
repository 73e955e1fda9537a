# A balancer, two workers, Prometheus and Grafana, for trying out Reparto:
#
#   docker compose -f deploy/compose.yaml up --build --detach
#   docker compose -f deploy/compose.yaml exec balancer reparto submit sum 1,2,3
#
# Grafana is at http://localhost:3000, with the dashboard Reparto.
# To deploy a new image, replace one service at a time: see docs/operate/deploys.md.
# There is no TLS and no login. Only this machine and the network that this file defines reach the ports.
name: reparto

services:
  balancer:
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    image: reparto
    environment:
      REPARTO_INSECURE: "true" # set up TLS and a login before you publish the ports to other machines
    ports:
      - "127.0.0.1:9090:9090"
      - "127.0.0.1:8080:8080"
    volumes:
      - store:/data
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    stop_grace_period: 45s # longer than --drain-timeout, 30 s
    restart: unless-stopped

  worker:
    image: reparto
    command: [worker, --balancer, "balancer:9090", --insecure]
    depends_on:
      balancer:
        condition: service_healthy
    healthcheck:
      disable: true
    deploy:
      replicas: 2
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    stop_grace_period: 45s # longer than --drain-timeout, 30 s
    restart: unless-stopped

  prometheus:
    image: prom/prometheus:v3.5.0
    command: [--config.file=/etc/prometheus/prometheus.yml, --enable-feature=native-histograms]
    configs:
      - source: prometheus
        target: /etc/prometheus/prometheus.yml
    volumes:
      - ./prometheus/alerts.yml:/etc/prometheus/alerts.yml:ro
    depends_on: [balancer]

  grafana:
    image: grafana/grafana:12.1.0
    ports:
      - "127.0.0.1:3000:3000"
    configs:
      - source: datasource
        target: /etc/grafana/provisioning/datasources/prometheus.yml
      - source: dashboards
        target: /etc/grafana/provisioning/dashboards/reparto.yml
    volumes:
      - ./grafana/dashboard.json:/etc/grafana/dashboards/reparto.json:ro
    depends_on: [prometheus]

configs:
  prometheus:
    content: |
      global: {scrape_interval: 5s, evaluation_interval: 5s}
      rule_files: [alerts.yml]
      scrape_configs:
        - job_name: reparto
          static_configs: [{targets: ["balancer:8080"]}]
  datasource:
    content: |
      apiVersion: 1
      datasources:
        - {name: Prometheus, type: prometheus, url: "http://prometheus:9090", isDefault: true}
  dashboards:
    content: |
      apiVersion: 1
      providers:
        - {name: reparto, type: file, allowUiUpdates: true, options: {path: /etc/grafana/dashboards}}

volumes:
  store:
