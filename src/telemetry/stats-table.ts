// Which field of `/v1/stats` is exported under which metric name. Names and types are public: add rows, but never
// change or remove a name. When a field is renamed, only its `field` changes here; a test fails for any row whose field
// a running node does not have.

export interface StatsMetric {
  readonly name: string
  readonly type: 'gauge' | 'counter' | 'histogram'
  /** Path into `/v1/stats`. A boolean is exported as 0 or 1. */
  readonly field: string
  /** Set if the field is in milliseconds; the metric is in seconds. */
  readonly fieldUnit?: 'ms'
  /** A released name that breaks Prometheus conventions. It is still exported, as a gauge in the unit of the field. */
  readonly deprecatedName?: string
  readonly help: string
}

export const STATS_METRICS: readonly StatsMetric[] = [
  {
    name: 'quorate_storage_keys',
    type: 'gauge',
    field: 'storage.keys',
    help: 'Keys stored on this node, including keys that hold only a tombstone.',
  },
  {
    name: 'quorate_storage_bytes',
    type: 'gauge',
    field: 'storage.bytes',
    help: 'Size of the stored keys and their versions.',
  },
  {
    name: 'quorate_storage_bytes_max',
    type: 'gauge',
    field: 'storage.bytesMax',
    help: 'The memory budget; the same as quorate_storage_memory_bytes_max.',
  },
  {
    name: 'quorate_storage_addresses_used',
    type: 'gauge',
    field: 'storage.addressesUsed',
    help: 'Used fraction of the address space of the in-memory table; at 1 writes are refused.',
  },
  {
    name: 'quorate_storage_hints',
    type: 'gauge',
    field: 'storage.hints',
    help: 'Hints stored; the same as quorate_hints.',
  },
  {
    name: 'quorate_storage_hint_bytes',
    type: 'gauge',
    field: 'storage.hintBytes',
    help: 'Size of the stored hints; the same as quorate_hint_bytes.',
  },
  {
    name: 'quorate_storage_full',
    type: 'gauge',
    field: 'storage.full',
    help: '1 while writes are refused for lack of capacity.',
  },
  {
    name: 'quorate_storage_lacks_memory',
    type: 'gauge',
    field: 'storage.lacks.memory',
    help: '1 while the memory budget is used up.',
  },
  {
    name: 'quorate_storage_lacks_disk',
    type: 'gauge',
    field: 'storage.lacks.disk',
    help: '1 while the disk budget or the file system is used up except for the reserve.',
  },
  {
    name: 'quorate_storage_lacks_log',
    type: 'gauge',
    field: 'storage.lacks.log',
    help: '1 while the disk has no space for the write-ahead log.',
  },
  {
    name: 'quorate_storage_lacks_checkpoint',
    type: 'gauge',
    field: 'storage.lacks.checkpoint',
    help: '1 while the disk has no space for a checkpoint.',
  },
  {
    name: 'quorate_storage_lacks_pace',
    type: 'gauge',
    field: 'storage.lacks.pace',
    help: '1 while the disk does not keep up with writes.',
  },
  {
    name: 'quorate_storage_memory_bytes_max',
    type: 'gauge',
    field: 'storage.memory.bytesMax',
    help: 'The memory budget.',
  },
  {
    name: 'quorate_storage_memory_resident_bytes',
    type: 'gauge',
    field: 'storage.memory.residentBytes',
    help: 'Resident memory of the process as the budget last measured it; 0 if unknown.',
  },
  {
    name: 'quorate_storage_memory_data_bytes',
    type: 'gauge',
    field: 'storage.memory.dataBytes',
    help: 'Memory allocated for data, whether live, dead or not yet used.',
  },
  {
    name: 'quorate_storage_memory_overhead_bytes',
    type: 'gauge',
    field: 'storage.memory.overheadBytes',
    help: 'Memory counted for everything but data, near its peak of the last 30 seconds.',
  },
  {
    name: 'quorate_storage_memory_kept_bytes',
    type: 'gauge',
    field: 'storage.memory.keptBytes',
    help: 'Memory that data has released and that stays resident for new data.',
  },
  {
    name: 'quorate_storage_disk_bytes_max',
    type: 'gauge',
    field: 'storage.disk.bytesMax',
    help: 'The disk budget; 0 if there is none.',
  },
  {
    name: 'quorate_storage_disk_used_bytes',
    type: 'gauge',
    field: 'storage.disk.usedBytes',
    help: 'Disk space that the data directory uses.',
  },
  {
    name: 'quorate_storage_disk_reserve_bytes',
    type: 'gauge',
    field: 'storage.disk.reserveBytes',
    help: 'Disk space that is held back from client writes.',
  },
  {
    name: 'quorate_storage_disk_free_bytes',
    type: 'gauge',
    field: 'storage.disk.freeBytes',
    help: 'Free space of the file system; 0 if unknown.',
  },
  {
    name: 'quorate_storage_disk_total_bytes',
    type: 'gauge',
    field: 'storage.disk.totalBytes',
    help: 'Size of the file system; 0 if unknown.',
  },
  {
    name: 'quorate_storage_log_bytes',
    type: 'gauge',
    field: 'storage.logBytes',
    help: 'Size of all write-ahead log segments.',
  },
  {
    name: 'quorate_storage_segments',
    type: 'gauge',
    field: 'storage.segments',
    help: 'Number of write-ahead log segments.',
  },
  {
    name: 'quorate_storage_pending_bytes',
    type: 'gauge',
    field: 'storage.pendingBytes',
    help: 'Bytes appended to the write-ahead log and not yet synced.',
  },
  {
    name: 'quorate_storage_commits_total',
    type: 'counter',
    field: 'storage.batches',
    deprecatedName: 'quorate_storage_batches',
    help: 'Group commits to the write-ahead log.',
  },
  {
    name: 'quorate_storage_committed_entries_total',
    type: 'counter',
    field: 'storage.entries',
    deprecatedName: 'quorate_storage_entries',
    help: 'Entries committed to the write-ahead log.',
  },
  {
    name: 'quorate_storage_batch_entries_max',
    type: 'gauge',
    field: 'storage.batchEntriesMax',
    help: 'Entries in the largest group commit since the start.',
  },
  {
    name: 'quorate_storage_written_bytes_total',
    type: 'counter',
    field: 'storage.bytesWritten',
    deprecatedName: 'quorate_storage_bytes_written',
    help: 'Bytes written to the write-ahead log.',
  },
  {
    name: 'quorate_storage_sync_seconds_total',
    type: 'counter',
    field: 'storage.syncMsTotal',
    fieldUnit: 'ms',
    deprecatedName: 'quorate_storage_sync_ms_total',
    help: 'Time spent syncing the write-ahead log.',
  },
  {
    name: 'quorate_storage_sync_max_seconds',
    type: 'gauge',
    field: 'storage.syncMsMax',
    fieldUnit: 'ms',
    deprecatedName: 'quorate_storage_sync_ms_max',
    help: 'The longest sync of the write-ahead log since the start.',
  },
  {
    name: 'quorate_storage_checkpoints_written_total',
    type: 'counter',
    field: 'storage.checkpoints',
    deprecatedName: 'quorate_storage_checkpoints',
    help: 'Checkpoints written.',
  },
  {
    name: 'quorate_storage_checkpoint_bytes',
    type: 'gauge',
    field: 'storage.checkpointBytes',
    help: 'Size of the current checkpoint; 0 if there is none.',
  },
  {
    name: 'quorate_recovery_is_new',
    type: 'gauge',
    field: 'recovery.isNew',
    help: '1 if the node started with an empty data directory.',
  },
  {
    name: 'quorate_recovery_was_clean',
    type: 'gauge',
    field: 'recovery.wasClean',
    help: '1 if the previous process shut down cleanly.',
  },
  {
    name: 'quorate_recovery_torn_bytes',
    type: 'gauge',
    field: 'recovery.tornBytes',
    help: 'Bytes of an unfinished, unacknowledged commit that recovery cut off.',
  },
  { name: 'quorate_recovery_keys', type: 'gauge', field: 'recovery.keys', help: 'Keys recovered at the start.' },
  { name: 'quorate_recovery_hints', type: 'gauge', field: 'recovery.hints', help: 'Hints recovered at the start.' },
  {
    name: 'quorate_recovery_duration_seconds',
    type: 'gauge',
    field: 'recovery.elapsedMs',
    fieldUnit: 'ms',
    deprecatedName: 'quorate_recovery_elapsed_ms',
    help: 'How long recovery took.',
  },
  {
    name: 'quorate_link_opens_total',
    type: 'counter',
    field: 'traffic.opened',
    deprecatedName: 'quorate_traffic_opened',
    help: 'Peer links that completed their handshake.',
  },
  {
    name: 'quorate_link_dials_total',
    type: 'counter',
    field: 'traffic.dials',
    deprecatedName: 'quorate_traffic_dials',
    help: 'Attempts to connect to a peer.',
  },
  {
    name: 'quorate_link_timeouts_total',
    type: 'counter',
    field: 'traffic.timeouts',
    deprecatedName: 'quorate_traffic_timeouts',
    help: 'Requests to peers that timed out.',
  },
  {
    name: 'quorate_link_overloads_total',
    type: 'counter',
    field: 'traffic.overloads',
    deprecatedName: 'quorate_traffic_overloads',
    help: 'Requests that were not sent because the link was overloaded.',
  },
  {
    name: 'quorate_link_handler_errors_total',
    type: 'counter',
    field: 'traffic.handlerErrors',
    deprecatedName: 'quorate_traffic_handler_errors',
    help: 'Requests from peers that failed with an error on this node.',
  },
  {
    name: 'quorate_writes_to_last_home_seconds',
    type: 'histogram',
    field: 'writes.toLastHomeSeconds',
    help: 'Time until a write has reached its last primary replica, hinted handoff included.',
  },
  {
    name: 'quorate_clock_offset_seconds',
    type: 'gauge',
    field: 'clock.offsetMs',
    fieldUnit: 'ms',
    deprecatedName: 'quorate_clock_offset_ms',
    help: 'Median distance between the clock of this node and the clocks of its peers.',
  },
  {
    name: 'quorate_hot_keys',
    type: 'gauge',
    field: 'hotKeys.keys',
    help: 'Keys with at least 16 requests through this node in the last four seconds.',
  },
  {
    name: 'quorate_hottest_key_requests_per_second',
    type: 'gauge',
    field: 'hotKeys.hottestPerSecond',
    help: 'Request rate of the key that is requested most through this node.',
  },
  {
    name: 'quorate_coalesced_reads_total',
    type: 'counter',
    field: 'hotKeys.coalescedReads',
    help: 'Reads that shared the replica requests of another read.',
  },
  {
    name: 'quorate_local_cache_hits_total',
    type: 'counter',
    field: 'hotKeys.localCacheHits',
    help: 'Reads answered from the memory of the coordinator.',
  },
  {
    name: 'quorate_local_cache_bytes',
    type: 'gauge',
    field: 'hotKeys.localCacheBytes',
    help: 'Size of the answers that the coordinator keeps for hot keys.',
  },
  {
    name: 'quorate_requests_in_flight',
    type: 'gauge',
    field: 'requestsInFlight',
    help: 'Client requests in progress.',
  },
  {
    name: 'quorate_process_rss_bytes',
    type: 'gauge',
    field: 'process.rssBytes',
    help: 'Resident memory of the process.',
  },
  {
    name: 'quorate_process_heap_used_bytes',
    type: 'gauge',
    field: 'process.heapUsedBytes',
    help: 'Used part of the V8 heap.',
  },
  {
    name: 'quorate_process_heap_total_bytes',
    type: 'gauge',
    field: 'process.heapTotalBytes',
    help: 'Size of the V8 heap.',
  },
  {
    name: 'quorate_process_external_bytes',
    type: 'gauge',
    field: 'process.externalBytes',
    help: 'Memory outside the V8 heap, array buffers included.',
  },
  {
    name: 'quorate_process_array_buffers_bytes',
    type: 'gauge',
    field: 'process.arrayBuffersBytes',
    help: 'Memory in array buffers.',
  },
  {
    name: 'quorate_process_event_loop_delay_seconds',
    type: 'histogram',
    field: 'process.eventLoopDelaySeconds',
    help: 'How late a 10 ms timer fired.',
  },
]
