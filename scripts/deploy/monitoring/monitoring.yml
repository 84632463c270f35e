# Prometheus and Grafana beside a cluster, on its network; for Swarm as for Compose. Optional: nothing depends on it.
#
#   export GRAFANA_PASSWORD=…
# On a manager of a swarm:  docker stack deploy -c monitoring.yml -c secure.yml monitoring
# On one machine:           docker compose -p monitoring -f monitoring.yml up -d
#
# Grafana listens on port 3000 of every host. Its first start gives the user `admin` the password GRAFANA_PASSWORD.
# Swarm configs are immutable: increase QUORATE_MONITORING after editing one of the files.

services:
  prometheus:
    image: prom/prometheus:v3.16.0
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
      - --storage.tsdb.retention.time=30d
    configs:
      - { source: prometheus, target: /etc/prometheus/prometheus.yml }
      - { source: alerts, target: /etc/prometheus/alerts.yml }
    volumes:
      - prometheus:/prometheus
    networks: [quorate]
    deploy: &on-one-host
      placement:
        # Its volume stays there. For one host only: docker node update --label-add monitoring=true <host>
        constraints: [node.labels.monitoring == true]
      resources:
        limits: { memory: 1G }

  grafana:
    image: grafana/grafana:13.3.2
    environment:
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:?export a password for the user admin}
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/quorate.json
    configs:
      - { source: datasources, target: /etc/grafana/provisioning/datasources/quorate.yml }
      - { source: dashboards, target: /etc/grafana/provisioning/dashboards/quorate.yml }
      - { source: dashboard, target: /etc/grafana/dashboards/quorate.json }
    volumes:
      - grafana:/var/lib/grafana
    ports:
      - 3000:3000
    networks: [quorate]
    deploy: *on-one-host

configs:
  prometheus:
    name: quorate-prometheus-${QUORATE_MONITORING:-1}
    file: prometheus.yml
  alerts:
    name: quorate-alerts-${QUORATE_MONITORING:-1}
    file: alerts.yml
  datasources:
    name: quorate-datasources-${QUORATE_MONITORING:-1}
    file: grafana/datasources.yml
  dashboards:
    name: quorate-dashboards-${QUORATE_MONITORING:-1}
    file: grafana/dashboards.yml
  dashboard:
    name: quorate-dashboard-${QUORATE_MONITORING:-1}
    file: grafana/dashboard.json

volumes:
  prometheus:
  grafana:

networks:
  quorate:
    external: true
