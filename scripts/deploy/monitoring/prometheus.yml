# Scrapes every node that tasks.quorate resolves to. Addresses change at a restart, so rules identify nodes by the `node` label of quorate_build_info.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: quorate
    dns_sd_configs:
      - names: [tasks.quorate]
        type: A
        port: 7480
        refresh_interval: 10s
    metric_relabel_configs:
      # This metric has a series for each partition, and no alert or dashboard uses it.
      - { source_labels: [__name__], regex: quorate_partition_comparison_age_seconds, action: drop }

  # compose.yml runs no archive. If you run one, enable this job, and the alerts watch it and its copy.
  # - job_name: quorate-archive
  #   static_configs:
  #     - targets: ['quorate-archive:7479']

  - job_name: prometheus
    static_configs:
      - targets: ['localhost:9090']
