# Makes the Prometheus of monitoring.yml scrape nodes that have tokens and TLS, as those of the Swarm stack do. See docs/operations/monitoring.md.

services:
  prometheus:
    secrets: [quorate-monitor-token, quorate-ca]

configs:
  prometheus:
    name: quorate-prometheus-secure-${QUORATE_MONITORING:-1}
    file: prometheus-secure.yml

secrets:
  quorate-monitor-token:
    external: true
  quorate-ca:
    external: true
