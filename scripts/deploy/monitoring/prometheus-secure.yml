# prometheus.yml for nodes with tokens and TLS. secure.yml supplies the two secrets.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: quorate
    scheme: https
    authorization:
      credentials_file: /run/secrets/quorate-monitor-token
    tls_config:
      ca_file: /run/secrets/quorate-ca
      # Targets are IP addresses, and the certificate names the cluster.
      server_name: quorate
    dns_sd_configs:
      - names: [tasks.quorate]
        type: A
        port: 7480
        refresh_interval: 10s
    metric_relabel_configs:
      # This metric has a series for each partition, and no alert or dashboard uses it.
      - { source_labels: [__name__], regex: quorate_partition_comparison_age_seconds, action: drop }

  # The service of `schedule_backups`. The target is static, because a discovered one would vanish with the service and raise no alert.
  # It also reports the age of the copy that `schedule_copies` keeps.
  - job_name: quorate-archive
    static_configs:
      - targets: ['quorate-archive:7479']

  - job_name: prometheus
    static_configs:
      - targets: ['localhost:9090']
