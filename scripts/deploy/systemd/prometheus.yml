# Scrapes the cluster of docs/operations/production.md.
global: { scrape_interval: 15s, evaluation_interval: 15s }
rule_files: [alerts.yml]
scrape_configs:
  - job_name: quorate
    scheme: https
    authorization: { credentials_file: prometheus.token }
    tls_config: { ca_file: ca.pem }
    static_configs:
      # With QUORATE_PROCESSES, list every member at its own port, because 7480 then leads to any of them.
      - targets: [db1:7480, db2:7480, db3:7480]
    metric_relabel_configs:
      - { source_labels: [__name__], regex: quorate_partition_comparison_age_seconds, action: drop }
  - job_name: quorate-archive
    static_configs:
      # The archive runs on this machine, and quorate-archive.service names the port. It also reports the age of its copy.
      - targets: ['127.0.0.1:7479']
