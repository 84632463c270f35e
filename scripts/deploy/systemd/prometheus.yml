# Scrapes the cluster of docs/operations/production.md.
global: { scrape_interval: 15s, evaluation_interval: 15s }
rule_files: [alerts.yml]
scrape_configs:
  - job_name: quorate
    scheme: https
    authorization: { credentials_file: prometheus.token }
    tls_config: { ca_file: ca.pem }
    static_configs:
      # List every member at its own port, because 7480 leads to a different member on each connection.
      - targets: [db1:7483, db1:7484, db2:7483, db2:7484, db3:7483, db3:7484]
    metric_relabel_configs:
      - { source_labels: [__name__], regex: quorate_partition_comparison_age_seconds, action: drop }
