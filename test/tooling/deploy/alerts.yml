# Scenarios for `promtool test rules`: which alerts fire, and when.

rule_files: [../../../scripts/deploy/monitoring/alerts.yml]
evaluation_interval: 1m

tests:
  - name: one request in fifty fails for two hours
    interval: 1m
    input_series:
      - series: quorate_http_request_duration_seconds_count{instance="a", route="/v1/kv/:bucket/:key", method="PUT", class="2xx"}
        values: 0+2940x300
      - series: quorate_http_request_duration_seconds_count{instance="a", route="/v1/kv/:bucket/:key", method="PUT", class="5xx"}
        values: 0+0x59 0+60x120 7200+0x120
      - series: quorate_http_request_duration_seconds_bucket{instance="a", route="/v1/kv/:bucket/:key", method="PUT", class="2xx", le="0.1"}
        values: 0+3000x300
      - series: quorate_ready{instance="a"}
        values: 1x300
    alert_rule_test:
      - { alertname: QuorateFailingFast, eval_time: 59m }
      # 2% is twenty times what the objective allows, so the alert fires within an hour.
      - alertname: QuorateFailingFast
        eval_time: 150m
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: 'Quorate fails 2% of key requests'
              do: Run quorate cluster to find unreachable members. The body of a 503 lists what each replica answered; a 507, or OOM on the Redis port, means that storage is full.
              manual: docs/operations/failures.md#what-works
      # The alert ends soon after the failures do.
      - { alertname: QuorateFailingFast, eval_time: 215m }
      - { alertname: QuorateSlowFast, eval_time: 150m }

  - name: one operation in fifty fails, and all of them arrive in batches
    interval: 1m
    input_series:
      - { series: 'quorate_batch_operations_total{instance="a", op="put", class="2xx"}', values: 0+2940x90 }
      - { series: 'quorate_batch_operations_total{instance="a", op="put", class="5xx"}', values: 0+60x90 }
    alert_rule_test:
      - alertname: QuorateFailingFast
        eval_time: 80m
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: 'Quorate fails 2% of key requests'
              do: Run quorate cluster to find unreachable members. The body of a 503 lists what each replica answered; a 507, or OOM on the Redis port, means that storage is full.
              manual: docs/operations/failures.md#what-works

  - name: half of the operations in batches are slow
    interval: 1m
    input_series:
      - series: quorate_batch_operation_duration_seconds_count{instance="a"}
        values: 0+600x10
      - series: quorate_batch_operation_duration_seconds_bucket{instance="a", le="0.1"}
        values: 0+300x10
    alert_rule_test:
      - alertname: QuorateSlowFast
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: Quorate takes more than 100 ms for 50% of key requests
              do: Check disk sync time and event loop delay on the dashboard. Add ?explain=1 to a request to find a slow replica.
              manual: docs/operations/failures.md#slow-requests

  - name: large batches are slow, but their operations are not
    interval: 1m
    input_series:
      - series: quorate_http_request_duration_seconds_count{instance="a", route="/v1/batch", class="2xx"}
        values: 0+60x10
      - series: quorate_http_request_duration_seconds_bucket{instance="a", route="/v1/batch", class="2xx", le="0.1"}
        values: 0x10
      - series: quorate_batch_operation_duration_seconds_count{instance="a"}
        values: 0+60000x10
      - series: quorate_batch_operation_duration_seconds_bucket{instance="a", le="0.1"}
        values: 0+60000x10
    alert_rule_test:
      - { alertname: QuorateSlowFast, eval_time: 10m }

  - name: the slow pages of a backup are most of the requests
    interval: 1m
    input_series:
      - series: quorate_http_request_duration_seconds_count{instance="a", route="/v1/kv/:bucket", class="2xx"}
        values: 0+60x10
      - series: quorate_http_request_duration_seconds_bucket{instance="a", route="/v1/kv/:bucket", class="2xx", le="0.1"}
        values: 0x10
      - series: quorate_http_request_duration_seconds_count{instance="a", route="/v1/kv/:bucket/:key", class="2xx"}
        values: 0+6x10
      - series: quorate_http_request_duration_seconds_bucket{instance="a", route="/v1/kv/:bucket/:key", class="2xx", le="0.1"}
        values: 0+6x10
    alert_rule_test:
      - { alertname: QuorateSlowFast, eval_time: 10m }

  - name: a quarter of the transactions fail, and are slow
    interval: 1m
    input_series:
      - series: quorate_http_request_duration_seconds_count{instance="a", route="/v1/transactions/:bucket", class="2xx"}
        values: 0+45x10
      - series: quorate_http_request_duration_seconds_bucket{instance="a", route="/v1/transactions/:bucket", class="2xx", le="0.1"}
        values: 0+45x10
      - series: quorate_http_request_duration_seconds_count{instance="a", route="/v1/transactions/:bucket", class="5xx"}
        values: 0+15x10
      - series: quorate_http_request_duration_seconds_bucket{instance="a", route="/v1/transactions/:bucket", class="5xx", le="0.1"}
        values: 0x10
    alert_rule_test:
      - alertname: QuorateFailingFast
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: 'Quorate fails 25% of key requests'
              do: Run quorate cluster to find unreachable members. The body of a 503 lists what each replica answered; a 507, or OOM on the Redis port, means that storage is full.
              manual: docs/operations/failures.md#what-works
      - alertname: QuorateSlowFast
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: Quorate takes more than 100 ms for 25% of key requests
              do: Check disk sync time and event loop delay on the dashboard. Add ?explain=1 to a request to find a slow replica.
              manual: docs/operations/failures.md#slow-requests

  - name: every batch fails as a whole, one a minute
    interval: 1m
    input_series:
      - series: quorate_http_request_duration_seconds_count{instance="a", route="/v1/batch", class="5xx"}
        values: 0+1x15
    alert_rule_test:
      - { alertname: QuorateFailingFast, eval_time: 8m }
      - alertname: QuorateFailingFast
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: 'Quorate fails 100% of key requests'
              do: Run quorate cluster to find unreachable members. The body of a 503 lists what each replica answered; a 507, or OOM on the Redis port, means that storage is full.
              manual: docs/operations/failures.md#what-works

  - name: one of fifty requests fails, and five are slow
    interval: 1m
    input_series:
      - series: quorate_http_request_duration_seconds_count{instance="a", route="/v1/kv/:bucket/:key", class="2xx"}
        values: 0 0 49x25
      - series: quorate_http_request_duration_seconds_bucket{instance="a", route="/v1/kv/:bucket/:key", class="2xx", le="0.1"}
        values: 0 0 45x25
      - series: quorate_http_request_duration_seconds_count{instance="a", route="/v1/kv/:bucket/:key", class="5xx"}
        values: 0 0 1x25
      - series: quorate_http_request_duration_seconds_bucket{instance="a", route="/v1/kv/:bucket/:key", class="5xx", le="0.1"}
        values: 0x27
    alert_rule_test:
      - { alertname: QuorateFailingFast, eval_time: 5m }
      - { alertname: QuorateSlowFast, eval_time: 5m }
      - { alertname: QuorateFailingFast, eval_time: 25m }
      - { alertname: QuorateFailingSlowly, eval_time: 25m }
      - { alertname: QuorateSlowFast, eval_time: 25m }
      - { alertname: QuorateSlowSlowly, eval_time: 25m }

  - name: on the Redis port alone, commands fail, then are slow, and connections are refused
    interval: 1m
    input_series:
      - { series: 'quorate_redis_command_duration_seconds_count{instance="a", result="ok"}', values: 0+2940x90 }
      - { series: 'quorate_redis_command_duration_seconds_count{instance="a", result="failed"}', values: 0+60x90 }
      - { series: 'quorate_redis_command_duration_seconds_bucket{instance="a", result="ok", le="0.1"}', values: 0x90 }
      - {
          series: 'quorate_redis_command_duration_seconds_bucket{instance="a", result="ok", le="0.25"}',
          values: 0+2940x15 45600+1500x74,
        }
      - { series: 'quorate_redis_connections_total{instance="a", result="rejected"}', values: 0x60 1+1x30 }
      - { series: 'quorate_build_info{instance="a", node="host-1"}', values: 1x90 }
    alert_rule_test:
      - { alertname: QuorateSlowFast, eval_time: 15m }
      - { alertname: QuorateRedisConnectionsRefused, eval_time: 60m }
      - alertname: QuorateFailingFast
        eval_time: 80m
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: 'Quorate fails 2% of key requests'
              do: Run quorate cluster to find unreachable members. The body of a 503 lists what each replica answered; a 507, or OOM on the Redis port, means that storage is full.
              manual: docs/operations/failures.md#what-works
      - alertname: QuorateSlowFast
        eval_time: 80m
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: Quorate takes more than 100 ms for 50% of key requests
              do: Check disk sync time and event loop delay on the dashboard. Add ?explain=1 to a request to find a slow replica.
              manual: docs/operations/failures.md#slow-requests
      - alertname: QuorateRedisConnectionsRefused
        eval_time: 80m
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, node: host-1 }
            exp_annotations:
              summary: host-1 refuses Redis clients because it has too many connections
              do: Look for a client that leaks connections, spread the clients over more nodes, or raise the limit on open files.
              manual: docs/reference/limits.md#redis-connections

  - name: one member is unreachable, then a second one
    interval: 1m
    input_series:
      - { series: 'quorate_peer_reachable{instance="a", peer="b"}', values: 1x4 0x40 }
      - { series: 'quorate_peer_reachable{instance="a", peer="c"}', values: 1x24 0x20 }
      - { series: 'quorate_peer_reachable{instance="a", peer="b.p2"}', values: 1x14 0x30 }
      - { series: 'quorate_ready{instance="a"}', values: 1x50 }
    alert_rule_test:
      - { alertname: QuorateMemberAway, eval_time: 10m }
      - alertname: QuorateMemberAway
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: ticket, peer: b }
            exp_annotations:
              summary: b is unreachable from every node
              do: Restart it with its volume. If the volume is lost, start it empty with --join, and it rebuilds. Remove it only if the host will not return.
              manual: docs/operations/failures.md#a-dead-member
      - { alertname: QuorateSeveralMembersAway, eval_time: 20m }
      - alertname: QuorateSeveralMembersAway
        eval_time: 27m
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: '2 hosts have members that no node reaches; some keys may have lost most of their replicas'
              do: Bring one of them back first. Do not remove or wipe a member while others are down.
              manual: docs/operations/failures.md#a-lost-majority

  - name: one member is slow for long, and another briefly
    interval: 1m
    input_series:
      - { series: 'quorate_peer_slow{instance="a", peer="c"}', values: 0x4 1x10 0x10 }
      - { series: 'quorate_peer_slow{instance="b", peer="c"}', values: 0x4 1x10 0x10 }
      - { series: 'quorate_peer_slow{instance="a", peer="b"}', values: 0x10 1x2 0x12 }
    alert_rule_test:
      - { alertname: QuorateMemberSlow, eval_time: 8m }
      - alertname: QuorateMemberSlow
        eval_time: 13m
        exp_alerts:
          - exp_labels: { severity: ticket, peer: c }
            exp_annotations:
              summary: c answers much later than the other members
              do: Look for a CPU limit, swapping, an overloaded machine or a bad network link. Requests prefer the other members meanwhile.
              manual: docs/operations/failures.md#slow-requests
      - { alertname: QuorateMemberSlow, eval_time: 20m }

  - name: a full node is reported by name
    interval: 1m
    input_series:
      - { series: 'quorate_storage_full{instance="a"}', values: 0x4 1x10 }
      - { series: 'quorate_build_info{instance="a", node="host-1", version="0.1.0"}', values: 1x20 }
    alert_rule_test:
      - alertname: QuorateStorageFull
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: page, instance: a, node: host-1 }
            exp_annotations:
              summary: 'host-1 refuses writes because its storage is full'
              do: The quorate_storage_lacks_* metrics name the resource. Raise its limit, delete data or add a node.
              manual: docs/operations/production.md#resource-limits

  - name: all nodes restart in turn; later one crashes every four minutes
    interval: 1m
    input_series:
      - { series: 'quorate_peer_reachable{instance="a", peer="b"}', values: '1x4 0 1x60' }
      - { series: 'quorate_peer_reachable{instance="a", peer="c"}', values: '1x9 0 1x29 0 1x3 0 1x3 0 1x3 0 1x10' }
      - { series: 'quorate_peer_reachable{instance="b", peer="c"}', values: '1x9 0 1x29 0 1x3 0 1x3 0 1x3 0 1x10' }
      # The crashing node also sees its peers come and go.
      - { series: 'quorate_peer_reachable{instance="c", peer="b"}', values: '1x9 0 1x29 0 1x3 0 1x3 0 1x3 0 1x10' }
    alert_rule_test:
      - { alertname: QuorateMemberRestarting, eval_time: 30m }
      - { alertname: QuorateMemberAway, eval_time: 56m }
      - alertname: QuorateMemberRestarting
        eval_time: 56m
        exp_alerts:
          - exp_labels: { severity: ticket, peer: c }
            exp_annotations: &restarting
              summary: c keeps restarting
              do: Read the end of its log. If the log gives no cause, the kernel may have killed it for exceeding its memory limit.
              manual: docs/operations/failures.md#a-node-that-exits

  - name: a node restarts too quickly to be seen as unreachable, and changes its address
    interval: 1m
    input_series:
      - { series: 'process_start_time_seconds{instance="c1"}', values: '100x9 700x9 1300x9 _x20' }
      - { series: 'quorate_build_info{instance="c1", node="c"}', values: '1x29 _x20' }
      - { series: 'process_start_time_seconds{instance="c2"}', values: '_x29 1900x9 2500x9' }
      - { series: 'quorate_build_info{instance="c2", node="c"}', values: '_x29 1x19' }
    alert_rule_test:
      - { alertname: QuorateMemberRestarting, eval_time: 35m }
      - alertname: QuorateMemberRestarting
        eval_time: 45m
        exp_alerts:
          - exp_labels: { severity: ticket, peer: c }
            exp_annotations: *restarting

  - name: a bootstraps for an hour, b bootstraps without progress, and c takes over more partitions
    interval: 1m
    input_series:
      - { series: 'quorate_partitions_filling{instance="a"}', values: '0x4 700x50' }
      - { series: 'quorate_storage_keys{instance="a"}', values: '0x4 0+10000x50' }
      - { series: 'quorate_repair_oldest_comparison_age_seconds{instance="a"}', values: '0+60x55' }
      - { series: 'quorate_partitions_filling{instance="b"}', values: '0x4 700x50' }
      - { series: 'quorate_storage_keys{instance="b"}', values: '0x55' }
      - { series: 'quorate_partitions_filling{instance="c"}', values: '0x34 50x20' }
      - { series: 'quorate_storage_keys{instance="c"}', values: '1000000x55' }
      - { series: 'quorate_build_info{instance="a", node="host-1"}', values: 1x55 }
      - { series: 'quorate_build_info{instance="b", node="host-2"}', values: 1x55 }
      - { series: 'quorate_build_info{instance="c", node="host-3"}', values: 1x55 }
    alert_rule_test:
      - { alertname: QuorateFillingStuck, eval_time: 25m }
      - alertname: QuorateFillingStuck
        eval_time: 50m
        exp_alerts:
          - exp_labels: { severity: ticket, instance: b, node: host-2 }
            exp_annotations:
              summary: host-2 is bootstrapping and makes no progress
              do: 'Run quorate cluster. An unreachable member is the usual cause.'
              manual: docs/operations/failures.md#a-lost-disk
      - { alertname: QuorateNotCompared, eval_time: 50m }

  - name: c is down and comes back; b is reachable but never synced
    interval: 1m
    input_series:
      - { series: 'quorate_peer_reachable{instance="a", peer="c"}', values: 0x25 1x30 }
      - { series: 'quorate_peer_reachable{instance="a", peer="b"}', values: 1x55 }
      - { series: 'quorate_partitions_filling{instance="a"}', values: 0x55 }
      - { series: 'quorate_repair_oldest_comparison_age_seconds{instance="a"}', values: 0+60x55 }
      - { series: 'quorate_build_info{instance="a", node="host-1"}', values: 1x55 }
    alert_rule_test:
      - { alertname: QuorateNotCompared, eval_time: 24m }
      - { alertname: QuorateNotCompared, eval_time: 32m }
      - alertname: QuorateNotCompared
        eval_time: 50m
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, node: host-1 }
            exp_annotations:
              summary: host-1 has had no anti-entropy sync with some member for 50m 0s
              do: Run quorate repair --url a to see what fails.
              manual: docs/reference/cli.md#repair

  - name: a moves values to disk and is healthy, and b has nothing left to move and a failing disk
    interval: 1m
    input_series:
      - { series: 'quorate_storage_memory_data_bytes{instance="a"}', values: 810x90 }
      - { series: 'quorate_storage_memory_overhead_bytes{instance="a"}', values: 100x90 }
      - { series: 'quorate_hint_bytes{instance="a"}', values: 0x90 }
      - { series: 'quorate_storage_memory_bytes_max{instance="a"}', values: 1000x90 }
      - { series: 'quorate_values_movable_bytes{instance="a"}', values: 700x90 }
      - { series: 'quorate_values_unreadable{instance="a"}', values: 0x90 }
      - { series: 'quorate_values_corrupt_total{instance="a"}', values: 0x90 }
      - { series: 'quorate_values_disk_bytes{instance="a"}', values: 4e9x90 }
      - { series: 'quorate_values_dead_bytes{instance="a"}', values: 2e9x90 }
      - { series: 'quorate_build_info{instance="a", node="host-1"}', values: 1x90 }
      - { series: 'quorate_storage_memory_data_bytes{instance="b"}', values: 810x90 }
      - { series: 'quorate_storage_memory_overhead_bytes{instance="b"}', values: 100x90 }
      - { series: 'quorate_hint_bytes{instance="b"}', values: 0x90 }
      - { series: 'quorate_storage_memory_bytes_max{instance="b"}', values: 1000x90 }
      - { series: 'quorate_values_movable_bytes{instance="b"}', values: 10x90 }
      - { series: 'quorate_values_unreadable{instance="b"}', values: 0x10 3x80 }
      - { series: 'quorate_values_corrupt_total{instance="b"}', values: 0x10 5x80 }
      - { series: 'quorate_values_disk_bytes{instance="b"}', values: 1e9x90 }
      - { series: 'quorate_values_dead_bytes{instance="b"}', values: 2147483648x90 }
      - { series: 'quorate_build_info{instance="b", node="host-2"}', values: 1x90 }
    alert_rule_test:
      - { alertname: QuorateValuesCorrupt, eval_time: 80m }
      - alertname: QuorateMemoryFilling
        eval_time: 65m
        exp_alerts:
          - exp_labels: { severity: ticket, instance: b, node: host-2 }
            exp_annotations:
              summary: host-2 has used 90% of its memory
              do: Add a node, raise the memory budget of all nodes, or let the values of more buckets move to disk. Only large values can use memory beyond 16 GiB.
              manual: docs/operations/production.md#full-memory
      - alertname: QuorateValuesUnreadable
        eval_time: 65m
        exp_alerts:
          - exp_labels: { severity: page, instance: b, node: host-2 }
            exp_annotations:
              summary: host-2 has 3 values of which no reachable replica has an intact copy
              do: Bring back the members that are down. If all are up, quorate backup names the lost keys, and quorate restore with --bucket and --prefix replaces them.
              manual: docs/operations/failures.md#corrupt-and-lost-values
      - alertname: QuorateValuesCorrupt
        eval_time: 65m
        exp_alerts:
          - exp_labels: { severity: ticket, instance: b, node: host-2 }
            exp_annotations:
              summary: host-2 has found corrupt values on its disk
              do: It repairs them from other replicas. Read its log, check the disk, and run quorate repair on that node to check all its values.
              manual: docs/operations/failures.md#corrupt-and-lost-values
      - alertname: QuorateCompactionBehind
        eval_time: 65m
        exp_alerts:
          - exp_labels: { severity: ticket, instance: b, node: host-2 }
            exp_annotations:
              summary: The value files of host-2 hold 2GiB of dead data, which is more than their live data
              do: Check whether its disk is too full or too slow for compaction.
              manual: docs/operations/production.md#values-on-disk

  - name: hints fill the memory, and other processes fill the disk
    interval: 1m
    input_series:
      - { series: 'quorate_storage_memory_data_bytes{instance="a"}', values: 600x30 }
      - { series: 'quorate_storage_memory_overhead_bytes{instance="a"}', values: 100x30 }
      - { series: 'quorate_hint_bytes{instance="a"}', values: 200x30 }
      - { series: 'quorate_hint_bytes_max{instance="a"}', values: 220x30 }
      - { series: 'quorate_storage_memory_bytes_max{instance="a"}', values: 1000x30 }
      # b is full, but mostly with a cache. The bucket of a has no eviction.
      - { series: 'quorate_storage_memory_data_bytes{instance="b"}', values: 850x30 }
      - { series: 'quorate_storage_memory_overhead_bytes{instance="b"}', values: 100x30 }
      - { series: 'quorate_hint_bytes{instance="b"}', values: 0x30 }
      - { series: 'quorate_storage_memory_bytes_max{instance="b"}', values: 1000x30 }
      - { series: 'quorate_bucket_bytes{instance="b", bucket="pages"}', values: 800x30 }
      - { series: 'quorate_evictions_total{instance="b", bucket="pages", reason="memory"}', values: 0+5x30 }
      - { series: 'quorate_evictions_total{instance="b", bucket="pages", reason="expired"}', values: 0x30 }
      - { series: 'quorate_bucket_bytes{instance="a", bucket="carts"}', values: 500x30 }
      # Half of its memory is free, but cannot be addressed.
      - { series: 'quorate_storage_memory_data_bytes{instance="c"}', values: 500x30 }
      - { series: 'quorate_storage_memory_overhead_bytes{instance="c"}', values: 0x30 }
      - { series: 'quorate_hint_bytes{instance="c"}', values: 0x30 }
      - { series: 'quorate_storage_memory_bytes_max{instance="c"}', values: 1000x30 }
      - { series: 'quorate_storage_addresses_used{instance="c"}', values: 0.95x30 }
      # a uses half of its disk budget, but shares a nearly full file system with seven other members. b has no budget; c is near its budget.
      - { series: 'quorate_storage_disk_used_bytes{instance="a"}', values: 90x30 }
      - { series: 'quorate_storage_disk_free_bytes{instance="a"}', values: 22.5x30 }
      - { series: 'quorate_storage_disk_total_bytes{instance="a"}', values: 750x30 }
      - { series: 'quorate_storage_disk_bytes_max{instance="a"}', values: 180x30 }
      - { series: 'quorate_storage_disk_used_bytes{instance="b"}', values: 50x30 }
      - { series: 'quorate_storage_disk_free_bytes{instance="b"}', values: 50x30 }
      - { series: 'quorate_storage_disk_total_bytes{instance="b"}', values: 100x30 }
      - { series: 'quorate_storage_disk_bytes_max{instance="b"}', values: 0x30 }
      - { series: 'quorate_storage_disk_used_bytes{instance="c"}', values: 95x30 }
      - { series: 'quorate_storage_disk_free_bytes{instance="c"}', values: 500x30 }
      - { series: 'quorate_storage_disk_total_bytes{instance="c"}', values: 600x30 }
      - { series: 'quorate_storage_disk_bytes_max{instance="c"}', values: 100x30 }
      - { series: 'quorate_build_info{instance="a", node="host-1"}', values: 1x30 }
      - { series: 'quorate_build_info{instance="b", node="host-2"}', values: 1x30 }
      - { series: 'quorate_build_info{instance="c", node="host-3"}', values: 1x30 }
    alert_rule_test:
      - alertname: QuorateMemoryFilling
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, node: host-1 }
            exp_annotations:
              summary: host-1 has used 90% of its memory
              do: Add a node, raise the memory budget of all nodes, or let the values of more buckets move to disk. Only large values can use memory beyond 16 GiB.
              manual: docs/operations/production.md#full-memory
          - exp_labels: { severity: ticket, instance: c, node: host-3 }
            exp_annotations:
              summary: host-3 has used 95% of its memory
              do: Add a node, raise the memory budget of all nodes, or let the values of more buckets move to disk. Only large values can use memory beyond 16 GiB.
              manual: docs/operations/production.md#full-memory
      - alertname: QuorateHintsFilling
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, node: host-1 }
            exp_annotations:
              summary: host-1 has used 90.91% of its hint quota
              do: 'Run quorate hints to find the absent member and bring it back. At its quota this node stops acting as a fallback.'
              manual: docs/operations/failures.md#a-dead-member
      - alertname: QuorateDiskFilling
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, node: host-1 }
            exp_annotations:
              summary: host-1 has used 97% of its disk
              do: &capacity Add a node or free disk space on that host.
              manual: docs/operations/production.md#a-full-disk
          - exp_labels: { severity: ticket, instance: c, node: host-3 }
            exp_annotations:
              summary: host-3 has used 95% of its disk
              do: *capacity
              manual: docs/operations/production.md#a-full-disk

  - name: a loss is found, and accepted later
    interval: 1m
    input_series:
      - { series: 'quorate_unaccepted_losses{instance="a"}', values: 0x10 1x10 0x10 }
    alert_rule_test:
      - { alertname: QuorateDataLost, eval_time: 5m, exp_alerts: [] }
      - alertname: QuorateDataLost
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: Keys may be lost, because some partitions had no intact replica
              do: Run quorate cluster to see the affected buckets. Restore only those, and then run quorate repair --accept-loss.
              manual: docs/operations/failures.md#lost-keys
      - { alertname: QuorateDataLost, eval_time: 25m, exp_alerts: [] }

  - name: replicas share a host briefly during a conversion, and later for good
    interval: 1m
    input_series:
      - { series: 'quorate_partitions_sharing_host{instance="a"}', values: 40x10 0x10 12x40 }
    alert_rule_test:
      - { alertname: QuorateReplicasShareHost, eval_time: 35m, exp_alerts: [] }
      - alertname: QuorateReplicasShareHost
        eval_time: 60m
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: 12 partitions have several replicas on one host
              do: Run quorate cluster. Its warning says whether hosts or zones are missing.
              manual: docs/operations/production.md#replicas-and-hosts

  - name: tokens differ for three minutes, and later for good
    interval: 1m
    input_series:
      - { series: 'quorate_tokens_differ{instance="a"}', values: 1x3 0x5 1x10 }
    alert_rule_test:
      - { alertname: QuorateTokensDiffer, eval_time: 3m }
      - { alertname: QuorateTokensDiffer, eval_time: 14m }
      - alertname: QuorateTokensDiffer
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: The members have different tokens, or one cannot load its auth file, so a revoked token may still work
              do: Run quorate cluster to see which members differ, and give all of them the same auth file.
              manual: docs/operations/monitoring.md#findings

  - name: two nodes see one bucket at four fifths of its quota, another at its ceiling, and a third just below both
    interval: 1m
    input_series:
      - { series: 'quorate_bucket_quota_used_ratio{instance="a", bucket="acme"}', values: 0.8x10 }
      - { series: 'quorate_bucket_quota_used_ratio{instance="b", bucket="acme"}', values: 0.8x10 }
      - { series: 'quorate_bucket_quota_used_ratio{instance="a", bucket="other"}', values: 0.79x10 }
      - { series: 'quorate_bucket_ceiling_used_ratio{instance="a", bucket="acme"}', values: 0.4x10 }
      - { series: 'quorate_bucket_ceiling_used_ratio{instance="a", bucket="other"}', values: 0.79x10 }
      - { series: 'quorate_bucket_quota_used_ratio{instance="a", bucket="queue"}', values: 0x10 }
      - { series: 'quorate_bucket_ceiling_used_ratio{instance="a", bucket="queue"}', values: 1x10 }
    alert_rule_test:
      - { alertname: QuorateBucketNearQuota, eval_time: 4m }
      - alertname: QuorateBucketNearQuota
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: ticket, bucket: acme }
            exp_annotations:
              summary: The bucket acme has used 80% of its quota or ceiling, beyond which writes are refused
              do: &quota Have its tenant delete keys, or raise the quota with quorate bucket NAME quotaBytes=SIZE. If deleted keys take the room, shorten changesSeconds.
              manual: docs/operations/monitoring.md#a-bucket-near-its-quota
          - exp_labels: { severity: ticket, bucket: queue }
            exp_annotations:
              summary: The bucket queue has used 100% of its quota or ceiling, beyond which writes are refused
              do: *quota
              manual: docs/operations/monitoring.md#a-bucket-near-its-quota

  - name: one clock is 300 ms off and another 200 ms
    interval: 1m
    input_series:
      - { series: 'quorate_clock_offset_seconds{instance="a"}', values: 0.3x10 }
      - { series: 'quorate_clock_offset_seconds{instance="b"}', values: 0.2x10 }
      - { series: 'quorate_build_info{instance="a", node="host-1"}', values: 1x10 }
      - { series: 'quorate_build_info{instance="b", node="host-2"}', values: 1x10 }
    alert_rule_test:
      - alertname: QuorateClockOff
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, node: host-1 }
            exp_annotations:
              summary: The clock of host-1 is off by 300ms; at 500ms the node stops serving
              do: Check time synchronization on that host.
              manual: docs/internals/architecture.md#one-clock-is-wrong

  - name: a node sheds load for half an hour, and the clients of another leave early
    interval: 1m
    input_series:
      - series: quorate_admission_shed_total{instance="a", reason="cpu"}
        values: 0+600x30 18000+0x30
      - series: quorate_admission_shed_total{instance="b", reason="gone"}
        values: 0+600x60
      - series: quorate_build_info{instance="a", node="a"}
        values: 1x60
      - series: quorate_build_info{instance="b", node="b"}
        values: 1x60
    alert_rule_test:
      - { alertname: QuorateShedding, eval_time: 5m }
      - alertname: QuorateShedding
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, node: a }
            exp_annotations:
              summary: a refuses 10 operations a second because it is overloaded
              do: Look at the reason label of quorate_admission_shed_total. For cpu, spread the clients or add nodes; for replicas, find the slow member or disk.
              manual: docs/operations/production.md#overload
      - { alertname: QuorateShedding, eval_time: 40m }

  - name: two certificates near their end, and one of them is replaced
    interval: 1m
    input_series:
      # They expire 14 days and 10 minutes, and one day and 10 minutes, after the start. The second is then replaced by an expired one.
      - { series: 'quorate_tls_certificate_expiry_timestamp_seconds{instance="a"}', values: 1210200x30 7776000x30 }
      - { series: 'quorate_tls_certificate_expiry_timestamp_seconds{instance="b"}', values: 87000x24 0x10 }
      - { series: 'quorate_build_info{instance="a", node="host-1"}', values: 1x60 }
      - { series: 'quorate_build_info{instance="b", node="host-2"}', values: 1x60 }
      - { series: 'quorate_build_info{instance="without-tls", node="host-3"}', values: 1x60 }
    alert_rule_test:
      - { alertname: QuorateCertificateEnding, eval_time: 9m }
      - alertname: QuorateCertificateExpiring
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, node: host-1 }
            exp_annotations:
              summary: The certificate of host-1 expires in 13d 23h 50m 0s
              do: &replace Replace the files of --tls-cert and --tls-key. If they are new already, the log of the node says why it does not use them. If it logs nothing, it still sees the old files; with Docker, mount their directory.
              manual: docs/operations/monitoring.md#certificates
      - { alertname: QuorateCertificateExpiring, eval_time: 35m }
      - alertname: QuorateCertificateEnding
        eval_time: 20m
        exp_alerts: &ending
          - exp_labels: { severity: page, instance: b, node: host-2 }
            exp_annotations:
              summary: The certificate of host-2 expires within a day, or has expired
              do: *replace
              manual: docs/operations/monitoring.md#certificates
      - { alertname: QuorateCertificateEnding, eval_time: 35m, exp_alerts: *ending }

  - name: the deleted bucket names reach four fifths of their limit
    interval: 1m
    input_series:
      - { series: 'quorate_history_used{instance="a", limit="deleted-bucket-names"}', values: 7999x10 8000x10 }
      - { series: 'quorate_history_max{instance="a", limit="deleted-bucket-names"}', values: 10000x21 }
    alert_rule_test:
      - { alertname: QuorateHistoryNearLimit, eval_time: 10m }
      - alertname: QuorateHistoryNearLimit
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: ticket, limit: deleted-bucket-names }
            exp_annotations:
              summary: The cluster has used 80% of its limit on deleted-bucket-names
              do: Run quorate cluster. Its warning has the way out, such as reusing the names of deleted buckets.
              manual: docs/reference/limits.md#limits-that-fill-with-age

  - name: an archive adds a point every minute, then none for 90 minutes, and then goes on
    interval: 1m
    input_series:
      - {
          series: 'quorate_archive_last_point_timestamp_seconds{job="quorate-archive", instance="a"}',
          values: 1+60x10 601x89 6000+60x10,
        }
      - { series: 'up{job="quorate-archive", instance="a"}', values: 1x110 }
    alert_rule_test:
      - { alertname: QuorateArchiveStale, eval_time: 70m }
      - alertname: QuorateArchiveStale
        eval_time: 80m
        exp_alerts: &stale
          - exp_labels: { severity: ticket, job: quorate-archive, instance: a }
            exp_annotations:
              summary: The archive at a is not running, or has no complete point of the last hour
              do: Read the log of quorate archive, which says why points fail or are delayed. If it is not running, start it.
              manual: docs/operations/monitoring.md#a-stale-archive
      - { alertname: QuorateArchiveStale, eval_time: 102m }

  - name: each point of an archive takes five minutes, so they are fifty minutes apart
    interval: 1m
    input_series:
      - {
          series: 'quorate_archive_last_point_timestamp_seconds{job="quorate-archive", instance="a"}',
          values: 0x4 1x49 3001x49 6001x49,
        }
    promql_expr_test:
      - { expr: 'count_over_time(ALERTS{alertname="QuorateArchiveStale"}[150m])', eval_time: 150m }

  - name: a new archive never gets its first point, and keeps restarting
    interval: 1m
    input_series:
      - {
          series: 'quorate_archive_last_point_timestamp_seconds{job="quorate-archive", instance="a"}',
          values: _x70 0x62 stale _ 0x2 stale _ 0x2,
        }
      - { series: 'up{job="quorate-archive", instance="a"}', values: _x70 1x62 0 0 1x2 0 0 1x2 }
    alert_rule_test:
      - { alertname: QuorateArchiveStale, eval_time: 125m }
      - { alertname: QuorateArchiveStale, eval_time: 141m, exp_alerts: *stale }

  - name: an archive restarts, and later stops, beside a healthy node
    interval: 1m
    input_series:
      - { series: 'up{job="quorate-archive", instance="a"}', values: 1x4 0x2 1x11 0x30 }
      - { series: 'up{job="quorate", instance="b"}', values: 1x50 }
      - { series: 'quorate_ready{job="quorate", instance="b"}', values: 1x50 }
    alert_rule_test:
      - { alertname: QuorateArchiveStale, eval_time: 7m }
      - { alertname: QuorateArchiveStale, eval_time: 26m, exp_alerts: *stale }
    promql_expr_test:
      - { expr: 'ALERTS{alertname!="QuorateArchiveStale"}', eval_time: 50m }

  - name: a node is down, and Prometheus has no archive as a target
    interval: 1m
    input_series:
      - { series: 'up{job="quorate", instance="b"}', values: 0x70 }
    alert_rule_test:
      - { alertname: QuorateArchiveStale, eval_time: 70m }

  - name: a copy follows its archive, stops for three hours, and then goes on
    interval: 1m
    input_series:
      - series: 'quorate_archive_last_copied_timestamp_seconds{job="quorate-archive", instance="a"}'
        values: 1+60x10 601x179 11400+60x10
    alert_rule_test:
      - { alertname: QuorateCopyStale, eval_time: 125m }
      - alertname: QuorateCopyStale
        eval_time: 135m
        exp_alerts: &stale-copy
          - exp_labels: { severity: ticket, job: quorate-archive, instance: a }
            exp_annotations:
              summary: The copy of the archive at a has no recent point
              do: Read the log of the service quorate-copy. If it does not run, start it. If the archive is stale too, mend that first.
              manual: docs/operations/monitoring.md#a-stale-copy
      - { alertname: QuorateCopyStale, eval_time: 195m }

  - name: a new copy never succeeds
    interval: 1m
    input_series:
      - series: 'quorate_archive_last_copied_timestamp_seconds{job="quorate-archive", instance="a"}'
        values: _x100 0x70
    alert_rule_test:
      - { alertname: QuorateCopyStale, eval_time: 155m }
      - { alertname: QuorateCopyStale, eval_time: 165m, exp_alerts: *stale-copy }

  - name: the directory is emptied, and the copy job runs no more
    interval: 1m
    input_series:
      - series: 'quorate_archive_last_copied_timestamp_seconds{job="quorate-archive", instance="a"}'
        values: 1+60x10 stale
    alert_rule_test:
      - { alertname: QuorateCopyStale, eval_time: 135m, exp_alerts: *stale-copy }

  - name: an archive has no copy
    interval: 1m
    input_series:
      - { series: 'up{job="quorate-archive", instance="a"}', values: 1x180 }
    alert_rule_test:
      - { alertname: QuorateCopyStale, eval_time: 180m }
