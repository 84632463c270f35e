// Which test files are long, and which may share a process. `npm run test:long` runs the long ones, and `npm test` all
// others.

import { availableParallelism } from 'node:os'

/** A worker and its nodes can take more than a gigabyte. */
const WORKERS_MAX = 8
/** Many tests wait for timers and other processes, so one more worker than cores keeps the cores busy. */
export const WORKERS: number = Math.min(availableParallelism() + 1, WORKERS_MAX)

/** Whether this is `npm run test:release`, which also runs the cases that take too long for every commit. */
export const IS_RELEASE: boolean = process.env['QUORATE_TEST_RELEASE'] === '1'

export const LONG_SUITES: readonly string[] = [
  // Real processes, packages and images.
  'test/system/integration/**/*.test.ts',
  'test/system/release/**/*.test.ts',
  'test/clients/adapters/{bucket-creation,keyv,session,unstorage}.test.ts',
  'test/tooling/bench/requests.test.ts',
  'test/partitions/processes.test.ts',
  'test/system/examples.test.ts',
  'test/server/resp/{clients,cluster,collections,differential,first-use,flush,flush-cache,large-values,libraries,scripts,security,several-keys,small-heap,together.property}.test.ts',
  'test/tooling/deploy/{image,monitoring,nginx}.test.ts',
  'test/clients/console/{cluster,data,editor,processes}.test.ts',
  'test/clients/client/{applications,atomic,buckets,calls,codecs,dispatcher-failover,failover,routing}.test.ts',
  'test/tools/cli/{compile-cache,debugger,signals,start-addresses,start-disk,start-log,start-missing-files,start-resources}.test.ts',
  // Tests that need Linux, root, GNU tools, Helm or the Docker client.
  'test/tools/cli/{completion,output,questions}.test.ts',
  'test/tooling/deploy/{health-check,helm,stack,swarm-functions}.test.ts',
  'test/server/http/listeners.test.ts',
  'test/server/io/{data-directory,descriptors,directory-guard,directory-lock,full-disk}.test.ts',
  // Fuzzing, and runs of many seeds.
  'test/system/fuzz/{engine,http}.test.ts',
  'test/simulator/{command-line,crash-points,seeds}.test.ts',
  'test/partitions/command-line.test.ts',
  'test/simulator/merge/command-line.test.ts',
  'test/tooling/mutants/run.test.ts',
  'test/tooling/explore/command-line.test.ts',
  // Exhaustive sweeps over disk faults, and very large values.
  'test/dynamo/storage/{crash,crash-in-corruption,crash-in-start,every-disk-fault,failed-sync,leftovers}.test.ts',
  'test/dynamo/{replica,storage}/corruption.test.ts',
  'test/dynamo/storage/ranges-corruption.test.ts',
  'test/system/scenarios/cluster/atomic/atomic-faults.test.ts',
  'test/system/scenarios/cluster/data-types/{counter-floors,data-types}.test.ts',
  'test/system/scenarios/cluster/keys/{held-up-writes,wide-siblings}.test.ts',
  // Sweeps over the moments of a bucket's deletion and a member's removal.
  'test/system/scenarios/cluster/buckets/{absent-members,bucket-deletion}.test.ts',
  'test/system/scenarios/cluster/members/{late-removals,removals}.test.ts',
  // Scenarios that simulate minutes or move megabytes.
  'test/system/scenarios/cluster/caches/eviction.test.ts',
  'test/system/scenarios/cluster/keys/{attempts,large-values}.test.ts',
  'test/system/scenarios/cluster/listings/watching.test.ts',
  'test/system/scenarios/cluster/members/{auto-removal,members}.test.ts',
  'test/system/scenarios/cluster/repair/{compaction,member-down}.test.ts',
  'test/system/scenarios/cluster/resources/{disk-reserve,memory-budget}.test.ts',
  'test/system/scenarios/cluster/time/clock-steps.test.ts',
  // Other files that take more than about six seconds on two slow cores. The core's property tests stay quick.
  'test/system/scenarios/cluster/atomic/{atomic,commands}.test.ts',
  'test/system/scenarios/cluster/buckets/{first-writes,reserved-mode,settings}.test.ts',
  'test/system/scenarios/cluster/damage/{lost-only-copies,reread}.test.ts',
  'test/system/scenarios/cluster/data-types/expired-removals.test.ts',
  'test/system/scenarios/cluster/keys/one-write.test.ts',
  'test/system/scenarios/cluster/listings/{event-ids,lines.property}.test.ts',
  'test/system/scenarios/cluster/members/{failed-newcomers,formation,handover,pending-replacements,raised-w,reads-while-primaries-move}.test.ts',
  'test/system/scenarios/cluster/network/{reachability,silent-members,slow-members}.test.ts',
  'test/system/scenarios/cluster/repair/{actors,hints,steady-expiry,tombstones,watched-repairs}.test.ts',
  'test/system/scenarios/cluster/resources/full-replica.test.ts',
  'test/system/scenarios/cluster/status/event-log.test.ts',
  'test/system/scenarios/cluster/time/touch.test.ts',
  'test/system/scenarios/cluster/transactions/{snapshot-callers,transaction-contention,transaction-reads,transactions}.test.ts',
  'test/simulator/{faults,followers,shrink,values-on-disk}.test.ts',
  'test/simulator/merge/merge-client.test.ts',
  'test/core/causality/naive-model.test.ts',
  'test/dynamo/coordinator/fast-path.property.test.ts',
  'test/dynamo/link/request-reordering.test.ts',
  'test/dynamo/storage/{arena,exhaustion,limits,ranges}.test.ts',
  'test/server/http/{fuzz,hostile-bytes,pipelining,watch}.test.ts',
  'test/clients/client/{dispatcher-retries,handles,slow-nodes,together.property,token-function,transaction-groups}.test.ts',
  'test/tools/cli/cluster.test.ts',
  'test/tools/transfer/differential{,.property}.test.ts',
  'test/tools/transfer/export.property.test.ts',
  'test/tools/transfer/{earlier-file,files,input,redis-source,restore,restore.property,snapshot-contents,snapshots}.test.ts',
  'test/tooling/ci/{fresh-seed,release-check,shards}.test.ts',
  // This one needs a git clone.
  'test/tooling/ci/release-plan.test.ts',
]

/** The long files that the release check leaves out, because it runs the same scenarios in their long form. */
export const SHORT_TORTURE_SUITES: readonly string[] = ['test/system/integration/torture-*.test.ts']

/**
 * Files that run one after another in the same process, so that the sources are loaded and optimized once and not
 * for every file. Their tests must leave no mocked module, changed environment, timer or server behind.
 */
export const SHARING_SUITES: readonly string[] = [
  'test/{core,dynamo,simulator}/**/*.test.ts',
  'test/extensions/{cache,data-types,watch}/**/*.test.ts',
  'test/server/{http,node,service}/**/*.test.ts',
  'test/support/protocol/**/*.test.ts',
  'test/system/scenarios/**/*.test.ts',
  'test/tooling/{check,ci,docs}/**/*.test.ts',
  'test/tools/capacity/**/*.test.ts',
]

/** Folders in which only the quick files share a process. The long ones start real nodes. */
export const QUICK_SHARING_SUITES: readonly string[] = [
  'test/partitions/*.test.ts',
  'test/server/resp/**/*.test.ts',
  'test/tooling/{bench,mutants,torture}/**/*.test.ts',
  'test/tools/{cli,transfer}/**/*.test.ts',
]

/** The files in those folders that need their own process, as they replace a module, set V8 flags or measure the heap. */
export const ISOLATED_SUITES: readonly string[] = [
  'test/core/ring/placement.test.ts',
  'test/server/http/{listeners,watch}.test.ts',
  'test/dynamo/storage/item.test.ts',
  'test/tools/cli/{engine-flags,runtime}.test.ts',
  'test/tooling/ci/shards.test.ts',
  // These work in child processes, so sharing saves nothing. Apart, they run beside the tests that wait for nodes.
  'test/simulator/{command-line,seeds}.test.ts',
  'test/tooling/ci/{fresh-seed,release-check}.test.ts',
]
