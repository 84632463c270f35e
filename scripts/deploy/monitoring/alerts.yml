# Alert rules: severity `page` needs attention now, `ticket` can wait. `test/tooling/deploy/alerts.yml` tests when they fire.
# The annotation `do` gives the next step, and `manual` the section that says more, as a path in the package.
#
# Objectives over 30 days: 99.9% of key requests get a status other than 5xx, and 99% are answered within 100 ms. The burn-rate alerts use a
# long and a short window together (The Site Reliability Workbook, chapter 5). The long one ignores brief spikes; the short one ends the
# alert soon after the problem ends. An alert also needs 10 bad requests in its long window, because with little traffic a single one
# exceeds any ratio.
#
# A transaction counts as a request, and so does each operation of a batch, and a batch that fails as a whole. A batch's duration grows with
# its size, so its operations are timed instead, except in large batches and those of low priority.
#
# Listings and deletions by prefix count for failures but not for latency. They scan many keys, and those of a backup give way on purpose.
#
# A Redis command on keys counts for both. It is slow from 250 ms on, because a node holds a repeated `SET NX` for 100 ms on purpose.

groups:
  - name: quorate-objectives
    rules:
      - record: quorate:failed:ratio_rate5m
        expr: >-
          (sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv|transactions)/.*", class="5xx"}[5m])
            or rate(quorate_http_request_duration_seconds_count{route="/v1/batch", class="5xx"}[5m])
            or rate(quorate_batch_operations_total{class="5xx"}[5m])
            or rate(quorate_redis_command_duration_seconds_count{result="failed"}[5m])) or vector(0))
          / sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv|transactions)/.*"}[5m])
            or rate(quorate_http_request_duration_seconds_count{route="/v1/batch", class="5xx"}[5m])
            or rate(quorate_batch_operations_total[5m])
            or rate(quorate_redis_command_duration_seconds_count[5m]))
      - record: quorate:failed:ratio_rate30m
        expr: >-
          (sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv|transactions)/.*", class="5xx"}[30m])
            or rate(quorate_http_request_duration_seconds_count{route="/v1/batch", class="5xx"}[30m])
            or rate(quorate_batch_operations_total{class="5xx"}[30m])
            or rate(quorate_redis_command_duration_seconds_count{result="failed"}[30m])) or vector(0))
          / sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv|transactions)/.*"}[30m])
            or rate(quorate_http_request_duration_seconds_count{route="/v1/batch", class="5xx"}[30m])
            or rate(quorate_batch_operations_total[30m])
            or rate(quorate_redis_command_duration_seconds_count[30m]))
      - record: quorate:failed:ratio_rate1h
        expr: >-
          (sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv|transactions)/.*", class="5xx"}[1h])
            or rate(quorate_http_request_duration_seconds_count{route="/v1/batch", class="5xx"}[1h])
            or rate(quorate_batch_operations_total{class="5xx"}[1h])
            or rate(quorate_redis_command_duration_seconds_count{result="failed"}[1h])) or vector(0))
          / sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv|transactions)/.*"}[1h])
            or rate(quorate_http_request_duration_seconds_count{route="/v1/batch", class="5xx"}[1h])
            or rate(quorate_batch_operations_total[1h])
            or rate(quorate_redis_command_duration_seconds_count[1h]))
      - record: quorate:failed:ratio_rate2h
        expr: >-
          (sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv|transactions)/.*", class="5xx"}[2h])
            or rate(quorate_http_request_duration_seconds_count{route="/v1/batch", class="5xx"}[2h])
            or rate(quorate_batch_operations_total{class="5xx"}[2h])
            or rate(quorate_redis_command_duration_seconds_count{result="failed"}[2h])) or vector(0))
          / sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv|transactions)/.*"}[2h])
            or rate(quorate_http_request_duration_seconds_count{route="/v1/batch", class="5xx"}[2h])
            or rate(quorate_batch_operations_total[2h])
            or rate(quorate_redis_command_duration_seconds_count[2h]))
      - record: quorate:failed:ratio_rate6h
        expr: >-
          (sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv|transactions)/.*", class="5xx"}[6h])
            or rate(quorate_http_request_duration_seconds_count{route="/v1/batch", class="5xx"}[6h])
            or rate(quorate_batch_operations_total{class="5xx"}[6h])
            or rate(quorate_redis_command_duration_seconds_count{result="failed"}[6h])) or vector(0))
          / sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv|transactions)/.*"}[6h])
            or rate(quorate_http_request_duration_seconds_count{route="/v1/batch", class="5xx"}[6h])
            or rate(quorate_batch_operations_total[6h])
            or rate(quorate_redis_command_duration_seconds_count[6h]))
      - record: quorate:failed:ratio_rate1d
        expr: >-
          (sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv|transactions)/.*", class="5xx"}[1d])
            or rate(quorate_http_request_duration_seconds_count{route="/v1/batch", class="5xx"}[1d])
            or rate(quorate_batch_operations_total{class="5xx"}[1d])
            or rate(quorate_redis_command_duration_seconds_count{result="failed"}[1d])) or vector(0))
          / sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv|transactions)/.*"}[1d])
            or rate(quorate_http_request_duration_seconds_count{route="/v1/batch", class="5xx"}[1d])
            or rate(quorate_batch_operations_total[1d])
            or rate(quorate_redis_command_duration_seconds_count[1d]))
      - record: quorate:failed:ratio_rate3d
        expr: >-
          (sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv|transactions)/.*", class="5xx"}[3d])
            or rate(quorate_http_request_duration_seconds_count{route="/v1/batch", class="5xx"}[3d])
            or rate(quorate_batch_operations_total{class="5xx"}[3d])
            or rate(quorate_redis_command_duration_seconds_count{result="failed"}[3d])) or vector(0))
          / sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv|transactions)/.*"}[3d])
            or rate(quorate_http_request_duration_seconds_count{route="/v1/batch", class="5xx"}[3d])
            or rate(quorate_batch_operations_total[3d])
            or rate(quorate_redis_command_duration_seconds_count[3d]))
      - record: quorate:failed:increase1h
        expr: >-
          sum(increase(quorate_http_request_duration_seconds_count{route=~"/v1/(kv|transactions)/.*", class="5xx"}[1h])
            or increase(quorate_http_request_duration_seconds_count{route="/v1/batch", class="5xx"}[1h])
            or increase(quorate_batch_operations_total{class="5xx"}[1h])
            or increase(quorate_redis_command_duration_seconds_count{result="failed"}[1h]))
      - record: quorate:failed:increase6h
        expr: >-
          sum(increase(quorate_http_request_duration_seconds_count{route=~"/v1/(kv|transactions)/.*", class="5xx"}[6h])
            or increase(quorate_http_request_duration_seconds_count{route="/v1/batch", class="5xx"}[6h])
            or increase(quorate_batch_operations_total{class="5xx"}[6h])
            or increase(quorate_redis_command_duration_seconds_count{result="failed"}[6h]))
      - record: quorate:failed:increase1d
        expr: >-
          sum(increase(quorate_http_request_duration_seconds_count{route=~"/v1/(kv|transactions)/.*", class="5xx"}[1d])
            or increase(quorate_http_request_duration_seconds_count{route="/v1/batch", class="5xx"}[1d])
            or increase(quorate_batch_operations_total{class="5xx"}[1d])
            or increase(quorate_redis_command_duration_seconds_count{result="failed"}[1d]))
      - record: quorate:failed:increase3d
        expr: >-
          sum(increase(quorate_http_request_duration_seconds_count{route=~"/v1/(kv|transactions)/.*", class="5xx"}[3d])
            or increase(quorate_http_request_duration_seconds_count{route="/v1/batch", class="5xx"}[3d])
            or increase(quorate_batch_operations_total{class="5xx"}[3d])
            or increase(quorate_redis_command_duration_seconds_count{result="failed"}[3d]))
      - record: quorate:slow:ratio_rate5m
        expr: >-
          1 - sum(rate(quorate_http_request_duration_seconds_bucket{route=~"/v1/(kv/:bucket|transactions)/.*", le="0.1"}[5m])
            or rate(quorate_batch_operation_duration_seconds_bucket{le="0.1"}[5m])
            or rate(quorate_redis_command_duration_seconds_bucket{le="0.25"}[5m]))
          / sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv/:bucket|transactions)/.*"}[5m])
            or rate(quorate_batch_operation_duration_seconds_count[5m])
            or rate(quorate_redis_command_duration_seconds_count[5m]))
      - record: quorate:slow:ratio_rate30m
        expr: >-
          1 - sum(rate(quorate_http_request_duration_seconds_bucket{route=~"/v1/(kv/:bucket|transactions)/.*", le="0.1"}[30m])
            or rate(quorate_batch_operation_duration_seconds_bucket{le="0.1"}[30m])
            or rate(quorate_redis_command_duration_seconds_bucket{le="0.25"}[30m]))
          / sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv/:bucket|transactions)/.*"}[30m])
            or rate(quorate_batch_operation_duration_seconds_count[30m])
            or rate(quorate_redis_command_duration_seconds_count[30m]))
      - record: quorate:slow:ratio_rate1h
        expr: >-
          1 - sum(rate(quorate_http_request_duration_seconds_bucket{route=~"/v1/(kv/:bucket|transactions)/.*", le="0.1"}[1h])
            or rate(quorate_batch_operation_duration_seconds_bucket{le="0.1"}[1h])
            or rate(quorate_redis_command_duration_seconds_bucket{le="0.25"}[1h]))
          / sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv/:bucket|transactions)/.*"}[1h])
            or rate(quorate_batch_operation_duration_seconds_count[1h])
            or rate(quorate_redis_command_duration_seconds_count[1h]))
      - record: quorate:slow:ratio_rate2h
        expr: >-
          1 - sum(rate(quorate_http_request_duration_seconds_bucket{route=~"/v1/(kv/:bucket|transactions)/.*", le="0.1"}[2h])
            or rate(quorate_batch_operation_duration_seconds_bucket{le="0.1"}[2h])
            or rate(quorate_redis_command_duration_seconds_bucket{le="0.25"}[2h]))
          / sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv/:bucket|transactions)/.*"}[2h])
            or rate(quorate_batch_operation_duration_seconds_count[2h])
            or rate(quorate_redis_command_duration_seconds_count[2h]))
      - record: quorate:slow:ratio_rate6h
        expr: >-
          1 - sum(rate(quorate_http_request_duration_seconds_bucket{route=~"/v1/(kv/:bucket|transactions)/.*", le="0.1"}[6h])
            or rate(quorate_batch_operation_duration_seconds_bucket{le="0.1"}[6h])
            or rate(quorate_redis_command_duration_seconds_bucket{le="0.25"}[6h]))
          / sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv/:bucket|transactions)/.*"}[6h])
            or rate(quorate_batch_operation_duration_seconds_count[6h])
            or rate(quorate_redis_command_duration_seconds_count[6h]))
      - record: quorate:slow:ratio_rate1d
        expr: >-
          1 - sum(rate(quorate_http_request_duration_seconds_bucket{route=~"/v1/(kv/:bucket|transactions)/.*", le="0.1"}[1d])
            or rate(quorate_batch_operation_duration_seconds_bucket{le="0.1"}[1d])
            or rate(quorate_redis_command_duration_seconds_bucket{le="0.25"}[1d]))
          / sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv/:bucket|transactions)/.*"}[1d])
            or rate(quorate_batch_operation_duration_seconds_count[1d])
            or rate(quorate_redis_command_duration_seconds_count[1d]))
      - record: quorate:slow:ratio_rate3d
        expr: >-
          1 - sum(rate(quorate_http_request_duration_seconds_bucket{route=~"/v1/(kv/:bucket|transactions)/.*", le="0.1"}[3d])
            or rate(quorate_batch_operation_duration_seconds_bucket{le="0.1"}[3d])
            or rate(quorate_redis_command_duration_seconds_bucket{le="0.25"}[3d]))
          / sum(rate(quorate_http_request_duration_seconds_count{route=~"/v1/(kv/:bucket|transactions)/.*"}[3d])
            or rate(quorate_batch_operation_duration_seconds_count[3d])
            or rate(quorate_redis_command_duration_seconds_count[3d]))
      - record: quorate:slow:increase1h
        expr: >-
          quorate:slow:ratio_rate1h * sum(increase(quorate_http_request_duration_seconds_count{route=~"/v1/(kv/:bucket|transactions)/.*"}[1h])
            or increase(quorate_batch_operation_duration_seconds_count[1h])
            or increase(quorate_redis_command_duration_seconds_count[1h]))
      - record: quorate:slow:increase6h
        expr: >-
          quorate:slow:ratio_rate6h * sum(increase(quorate_http_request_duration_seconds_count{route=~"/v1/(kv/:bucket|transactions)/.*"}[6h])
            or increase(quorate_batch_operation_duration_seconds_count[6h])
            or increase(quorate_redis_command_duration_seconds_count[6h]))
      - record: quorate:slow:increase1d
        expr: >-
          quorate:slow:ratio_rate1d * sum(increase(quorate_http_request_duration_seconds_count{route=~"/v1/(kv/:bucket|transactions)/.*"}[1d])
            or increase(quorate_batch_operation_duration_seconds_count[1d])
            or increase(quorate_redis_command_duration_seconds_count[1d]))
      - record: quorate:slow:increase3d
        expr: >-
          quorate:slow:ratio_rate3d * sum(increase(quorate_http_request_duration_seconds_count{route=~"/v1/(kv/:bucket|transactions)/.*"}[3d])
            or increase(quorate_batch_operation_duration_seconds_count[3d])
            or increase(quorate_redis_command_duration_seconds_count[3d]))

  - name: quorate-burn-rates
    rules:
      - alert: QuorateFailingFast
        expr: >-
          (quorate:failed:ratio_rate1h > 14.4 * 0.001 and quorate:failed:ratio_rate5m > 14.4 * 0.001 and quorate:failed:increase1h >= 10)
          or
          (quorate:failed:ratio_rate6h > 6 * 0.001 and quorate:failed:ratio_rate30m > 6 * 0.001 and quorate:failed:increase6h >= 10)
        for: 2m
        labels: { severity: page }
        annotations:
          summary: 'Quorate fails {{ $value | humanizePercentage }} of key requests'
          do: 'Run quorate cluster to find unreachable members. The body of a 503 lists what each replica answered; a 507, or OOM on the Redis port, means that storage is full.'
          manual: docs/operations/failures.md#what-works
      - alert: QuorateFailingSlowly
        expr: >-
          (quorate:failed:ratio_rate1d > 3 * 0.001 and quorate:failed:ratio_rate2h > 3 * 0.001 and quorate:failed:increase1d >= 10)
          or
          (quorate:failed:ratio_rate3d > 1 * 0.001 and quorate:failed:ratio_rate6h > 1 * 0.001 and quorate:failed:increase3d >= 10)
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: 'Quorate fails {{ $value | humanizePercentage }} of key requests'
          do: 'Run quorate cluster to find unreachable members. The body of a 503 lists what each replica answered; a 507, or OOM on the Redis port, means that storage is full.'
          manual: docs/operations/failures.md#what-works
      - alert: QuorateSlowFast
        expr: >-
          (quorate:slow:ratio_rate1h > 14.4 * 0.01 and quorate:slow:ratio_rate5m > 14.4 * 0.01 and quorate:slow:increase1h >= 10)
          or
          (quorate:slow:ratio_rate6h > 6 * 0.01 and quorate:slow:ratio_rate30m > 6 * 0.01 and quorate:slow:increase6h >= 10)
        for: 2m
        labels: { severity: page }
        annotations:
          summary: 'Quorate takes more than 100 ms for {{ $value | humanizePercentage }} of key requests'
          do: 'Check disk sync time and event loop delay on the dashboard. Add ?explain=1 to a request to find a slow replica.'
          manual: docs/operations/failures.md#slow-requests
      - alert: QuorateSlowSlowly
        expr: >-
          (quorate:slow:ratio_rate1d > 3 * 0.01 and quorate:slow:ratio_rate2h > 3 * 0.01 and quorate:slow:increase1d >= 10)
          or
          (quorate:slow:ratio_rate3d > 1 * 0.01 and quorate:slow:ratio_rate6h > 1 * 0.01 and quorate:slow:increase3d >= 10)
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: 'Quorate takes more than 100 ms for {{ $value | humanizePercentage }} of key requests'
          do: 'Check disk sync time and event loop delay on the dashboard. Add ?explain=1 to a request to find a slow replica.'
          manual: docs/operations/failures.md#slow-requests

  - name: quorate-state
    rules:
      - alert: QuorateGone
        expr: >-
          absent(quorate_ready)
        for: 2m
        labels: { severity: page }
        annotations:
          summary: 'Prometheus cannot scrape any Quorate node'
          do: 'Check that the nodes run, and read the log of one. If they do, the Targets page of Prometheus says why the scrape fails.'
          manual: docs/operations/monitoring.md#prometheus-and-grafana
      - alert: QuorateSeveralMembersAway
        # The processes of one node (db1, db1.p2, …) count once, because they hold different partitions.
        expr: >-
          count(count by (node) (label_replace(max by (peer) (quorate_peer_reachable) == 0, "node", "$1", "peer", "(.+?)([.]p[0-9]+)?"))) > 1
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $value }} hosts have members that no node reaches; some keys may have lost most of their replicas'
          do: 'Bring one of them back first. Do not remove or wipe a member while others are down.'
          manual: docs/operations/failures.md#a-lost-majority
      - alert: QuorateMemberAway
        expr: >-
          max by (peer) (quorate_peer_reachable) == 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.peer }} is unreachable from every node'
          do: 'Restart it with its volume. If the volume is lost, start it empty with --join, and it rebuilds. Remove it only if the host will not return.'
          manual: docs/operations/failures.md#a-dead-member
      - alert: QuorateMemberRestarting
        # Reachability misses short outages and start times miss short-lived processes, so both are used. Rotating the secret takes three
        # restarts, which must not fire the alert.
        expr: >-
          changes((max by (peer) (quorate_peer_reachable))[1h:1m]) > 6
          or
          changes((max by (peer) (label_replace(process_start_time_seconds * on (instance) group_left (node) quorate_build_info, "peer", "$1", "node", "(.*)")))[1h:1m]) > 3
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.peer }} keeps restarting'
          do: 'Read the end of its log. If the log gives no cause, the kernel may have killed it for exceeding its memory limit.'
          manual: docs/operations/failures.md#a-node-that-exits
      - alert: QuorateLinkBroken
        expr: >-
          min by (peer) (quorate_peer_reachable) == 0 and max by (peer) (quorate_peer_reachable) == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.peer }} is reachable from some nodes but not from others'
          do: 'Look for a network partition or a firewall that blocks a peer port (7481 by default).'
          manual: docs/operations/failures.md#a-broken-network
      - alert: QuorateMemberSlow
        # A long stall closes the links, which interrupts the series, so the rule averages over time.
        expr: >-
          avg by (peer) (avg_over_time(quorate_peer_slow[2m])) > 0.5
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.peer }} answers much later than the other members'
          do: 'Look for a CPU limit, swapping, an overloaded machine or a bad network link. Requests prefer the other members meanwhile.'
          manual: docs/operations/failures.md#slow-requests
      - alert: QuorateNotReady
        expr: >-
          (quorate_ready == 0) * on (instance) group_left (node) quorate_build_info
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.node }} is running but not ready'
          do: 'Read the reason at {{ $labels.instance }}/readyz.'
          manual: docs/operations/monitoring.md#readiness
      - alert: QuorateStorageFull
        expr: >-
          (quorate_storage_full == 1) * on (instance) group_left (node) quorate_build_info
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.node }} refuses writes because its storage is full'
          do: 'The quorate_storage_lacks_* metrics name the resource. Raise its limit, delete data or add a node.'
          manual: docs/operations/production.md#resource-limits
      # Buckets with eviction, and values that can move to disk, are meant to fill the memory, and give it up when it is needed.
      - alert: QuorateMemoryFilling
        expr: >-
          ((quorate_storage_memory_data_bytes + quorate_storage_memory_overhead_bytes + quorate_hint_bytes - (sum without (bucket) (quorate_bucket_bytes and ignoring (reason) quorate_evictions_total) or 0 * quorate_hint_bytes) - (quorate_values_movable_bytes or 0 * quorate_hint_bytes)) / quorate_storage_memory_bytes_max > 0.85 or quorate_storage_addresses_used > 0.85) * on (instance) group_left (node) quorate_build_info
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.node }} has used {{ $value | humanizePercentage }} of its memory'
          do: 'Add a node, raise the memory budget of all nodes, or let the values of more buckets move to disk. Only large values can use memory beyond 16 GiB.'
          manual: docs/operations/production.md#full-memory
      # The fuller of the budget and the file system. Other members and programs may share the file system, so its own size counts.
      - record: quorate:disk_used:ratio
        expr: >-
          quorate_storage_disk_used_bytes / (quorate_storage_disk_bytes_max > 0)
            > 1 - quorate_storage_disk_free_bytes / (quorate_storage_disk_total_bytes > 0)
          or 1 - quorate_storage_disk_free_bytes / (quorate_storage_disk_total_bytes > 0)
          or quorate_storage_disk_used_bytes / (quorate_storage_disk_bytes_max > 0)
      - alert: QuorateDiskFilling
        expr: >-
          (quorate:disk_used:ratio > 0.85) * on (instance) group_left (node) quorate_build_info
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.node }} has used {{ $value | humanizePercentage }} of its disk'
          do: 'Add a node or free disk space on that host.'
          manual: docs/operations/production.md#a-full-disk
      - alert: QuorateDataLost
        expr: >-
          max(quorate_unaccepted_losses) > 0
        labels: { severity: page }
        annotations:
          summary: 'Keys may be lost, because some partitions had no intact replica'
          do: 'Run quorate cluster to see the affected buckets. Restore only those, and then run quorate repair --accept-loss.'
          manual: docs/operations/failures.md#lost-keys
      - alert: QuorateValuesUnreadable
        expr: >-
          (quorate_values_unreadable > 0) * on (instance) group_left (node) quorate_build_info
        for: 10m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.node }} has {{ $value }} values of which no reachable replica has an intact copy'
          do: 'Bring back the members that are down. If all are up, quorate backup names the lost keys, and quorate restore with --bucket and --prefix replaces them.'
          manual: docs/operations/failures.md#corrupt-and-lost-values
      - alert: QuorateValuesCorrupt
        expr: >-
          (increase(quorate_values_corrupt_total[1h]) > 0) * on (instance) group_left (node) quorate_build_info
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.node }} has found corrupt values on its disk'
          do: 'It repairs them from other replicas. Read its log, check the disk, and run quorate repair on that node to check all its values.'
          manual: docs/operations/failures.md#corrupt-and-lost-values
      - alert: QuorateCompactionBehind
        expr: >-
          (quorate_values_dead_bytes > quorate_values_disk_bytes > 2 ^ 28) * on (instance) group_left (node) quorate_build_info
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: 'The value files of {{ $labels.node }} hold {{ $value | humanize1024 }}B of dead data, which is more than their live data'
          do: 'Check whether its disk is too full or too slow for compaction.'
          manual: docs/operations/production.md#values-on-disk
      - alert: QuorateRedisConnectionsRefused
        expr: >-
          (sum by (instance) (rate(quorate_redis_connections_total{result="rejected"}[5m])) > 0) * on (instance) group_left (node) quorate_build_info
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.node }} refuses Redis clients because it has too many connections'
          do: 'Look for a client that leaks connections, spread the clients over more nodes, or raise the limit on open files.'
          manual: docs/reference/limits.md#redis-connections
      - alert: QuorateShedding
        expr: >-
          (sum by (instance) (rate(quorate_admission_shed_total{reason!="gone"}[5m])) > 1) * on (instance) group_left (node) quorate_build_info
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.node }} refuses {{ $value | humanize }} operations a second because it is overloaded'
          do: 'Look at the reason label of quorate_admission_shed_total. For cpu, spread the clients or add nodes; for replicas, find the slow member or disk.'
          manual: docs/operations/production.md#overload
      - alert: QuorateHintsFilling
        expr: >-
          (quorate_hint_bytes / quorate_hint_bytes_max > 0.8) * on (instance) group_left (node) quorate_build_info
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.node }} has used {{ $value | humanizePercentage }} of its hint quota'
          do: 'Run quorate hints to find the absent member and bring it back. At its quota this node stops acting as a fallback.'
          manual: docs/operations/failures.md#a-dead-member
      - alert: QuorateHintsNotDelivered
        expr: >-
          max by (peer) (label_replace(quorate_hint_oldest_age_seconds_by_target, "peer", "$1", "target", "(.*)")) > 300 and on (peer) max by (peer) (quorate_peer_reachable) == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'Hints for {{ $labels.peer }} have waited {{ $value | humanizeDuration }} although it is reachable'
          do: 'Read the log of that member and check whether its storage is full.'
          manual: docs/operations/failures.md#a-member-that-cannot-store-writes
      - alert: QuorateNotCompared
        # An unreachable member cannot be synced, and a bootstrapping node syncs with one member at a time.
        expr: >-
          (quorate_repair_oldest_comparison_age_seconds > 900
          unless on (instance) (min_over_time(quorate_peer_reachable[15m]) == 0 or max_over_time(quorate_partitions_filling[15m]) > 0)) * on (instance) group_left (node) quorate_build_info
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.node }} has had no anti-entropy sync with some member for {{ $value | humanizeDuration }}'
          do: 'Run quorate repair --url {{ $labels.instance }} to see what fails.'
          manual: docs/reference/cli.md#repair
      - alert: QuorateFillingStuck
        # A partition counts until it is synced with all its replicas, so for most of a rebuild only the key count shows progress.
        expr: >-
          (quorate_partitions_filling >= quorate_partitions_filling offset 30m
          and min_over_time(quorate_partitions_filling[30m]) > 0
          and quorate_storage_keys <= 1.01 * quorate_storage_keys offset 30m) * on (instance) group_left (node) quorate_build_info
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.node }} is bootstrapping and makes no progress'
          do: 'Run quorate cluster. An unreachable member is the usual cause.'
          manual: docs/operations/failures.md#a-lost-disk
      - alert: QuorateReplicasShareHost
        expr: >-
          max(quorate_partitions_sharing_host) > 0
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $value }} partitions have several replicas on one host'
          do: 'Run quorate cluster. Its warning says whether hosts or zones are missing.'
          manual: docs/operations/production.md#replicas-and-hosts
      - alert: QuorateHistoryNearLimit
        expr: >-
          max by (limit) (quorate_history_used / quorate_history_max) >= 0.8
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'The cluster has used {{ $value | humanizePercentage }} of its limit on {{ $labels.limit }}'
          do: 'Run quorate cluster. Its warning has the way out, such as reusing the names of deleted buckets.'
          manual: docs/reference/limits.md#limits-that-fill-with-age
      - alert: QuorateClockOff
        expr: >-
          (quorate_clock_offset_seconds > 0.25) * on (instance) group_left (node) quorate_build_info
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'The clock of {{ $labels.node }} is off by {{ $value | humanizeDuration }}; at 500ms the node stops serving'
          do: 'Check time synchronization on that host.'
          manual: docs/internals/architecture.md#one-clock-is-wrong
      - alert: QuorateTokensDiffer
        expr: >-
          max(quorate_tokens_differ) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'The members have different tokens, or one cannot load its auth file, so a revoked token may still work'
          do: 'Run quorate cluster to see which members differ, and give all of them the same auth file.'
          manual: docs/operations/monitoring.md#findings
      - alert: QuorateBucketNearQuota
        expr: >-
          max by (bucket) (quorate_bucket_ceiling_used_ratio > quorate_bucket_quota_used_ratio or quorate_bucket_quota_used_ratio) >= 0.8
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'The bucket {{ $labels.bucket }} has used {{ $value | humanizePercentage }} of its quota or ceiling, beyond which writes are refused'
          do: 'Have its tenant delete keys, or raise the quota with quorate bucket NAME quotaBytes=SIZE. If deleted keys take the room, shorten changesSeconds.'
          manual: docs/operations/monitoring.md#a-bucket-near-its-quota
      - alert: QuorateCertificateExpiring
        expr: >-
          (quorate_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400 >= 86400) * on (instance) group_left (node) quorate_build_info
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'The certificate of {{ $labels.node }} expires in {{ $value | humanizeDuration }}'
          do: 'Replace the files of --tls-cert and --tls-key. If they are new already, the log of the node says why it does not use them. If it logs nothing, it still sees the old files; with Docker, mount their directory.'
          manual: docs/operations/monitoring.md#certificates
      - alert: QuorateCertificateEnding
        expr: >-
          (quorate_tls_certificate_expiry_timestamp_seconds - time() < 86400) * on (instance) group_left (node) quorate_build_info
        for: 5m
        labels: { severity: page }
        annotations:
          summary: 'The certificate of {{ $labels.node }} expires within a day, or has expired'
          do: 'Replace the files of --tls-cert and --tls-key. If they are new already, the log of the node says why it does not use them. If it logs nothing, it still sees the old files; with Docker, mount their directory.'
          manual: docs/operations/monitoring.md#certificates
      - alert: QuorateArchiveStale
        # The metric is the start of the stalest bucket's last reading. A bucket waits for ten times the nodes' work on it, so an hour
        # allows for readings of five minutes. It is 0 until every bucket has been read, which gets an hour too.
        expr: >-
          time() - (quorate_archive_last_point_timestamp_seconds > 0) > 3600
          or (quorate_archive_last_point_timestamp_seconds == 0 and last_over_time(quorate_archive_last_point_timestamp_seconds[1h] offset 1h) == 0)
          or up{job="quorate-archive"} == 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'The archive at {{ $labels.instance }} is not running, or has no complete point of the last hour'
          do: 'Read the log of quorate archive, which says why points fail or are delayed. If it is not running, start it.'
          manual: docs/operations/monitoring.md#a-stale-archive
      - alert: QuorateCopyStale
        # Only an archive that has a copy exports the metric. The last day counts, because emptying the directory removes the metric
        # until the copy job runs again.
        expr: time() - last_over_time(quorate_archive_last_copied_timestamp_seconds[1d]) > 3600
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: 'The copy of the archive at {{ $labels.instance }} has no recent point'
          do: 'Read the log of the service quorate-copy. If it does not run, start it. If the archive is stale too, mend that first.'
          manual: docs/operations/monitoring.md#a-stale-copy
