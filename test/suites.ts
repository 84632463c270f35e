// Which test files are long, and which may share a process. `npm run test:long` runs the long ones, and `npm test` all
// others.

/** Whether this is `npm run test:release`, which also runs the cases that take too long for every commit. */
export const IS_RELEASE: boolean = process.env['QUORATE_TEST_RELEASE'] === '1'

export const LONG_SUITES: readonly string[] = [
  // Real processes, packages and images.
  'test/system/integration/**/*.test.ts',
  'test/system/release/**/*.test.ts',
  'test/clients/adapters/{bucket-creation,keyv,session,unstorage}.test.ts',
  'test/tooling/bench/requests.test.ts',
  'test/system/examples.test.ts',
  'test/server/resp/{clients,cluster,collections,differential,first-use,large-values,libraries,scripts,security,several-keys,small-heap}.test.ts',
  'test/tooling/deploy/{image,monitoring,nginx}.test.ts',
  'test/clients/console/{cluster,data,editor,processes}.test.ts',
  'test/clients/client/{applications,atomic,buckets,calls,codecs,dispatcher-failover,failover,routing}.test.ts',
  'test/tools/cli/{compile-cache,start-addresses,start-log,start-resources}.test.ts',
  // Tests that need Linux, root, GNU tools, Helm or the Docker client.
  'test/tools/cli/completion.test.ts',
  'test/tooling/deploy/{helm,stack,swarm-functions}.test.ts',
  'test/server/http/listeners.test.ts',
  'test/server/io/{data-directory,descriptors,directory-lock,full-disk}.test.ts',
  // Fuzzing, and runs of many seeds.
  'test/system/fuzz/{engine,http}.test.ts',
  'test/simulator/{command-line,crash-points,seeds}.test.ts',
  'test/simulator/merge/command-line.test.ts',
  'test/tooling/mutants/run.test.ts',
  // Exhaustive sweeps over disk faults, and very large values.
  'test/dynamo/storage/{crash,crash-in-corruption,crash-in-start,every-disk-fault,failed-sync,leftovers}.test.ts',
  'test/dynamo/{replica,storage}/corruption.test.ts',
  'test/dynamo/storage/ranges-corruption.test.ts',
  'test/system/scenarios/cluster/{atomic-faults,data-types,held-up-writes,wide-siblings}.test.ts',
  // Sweeps over the moments of a bucket's deletion and a member's removal.
  'test/system/scenarios/cluster/{absent-members,bucket-deletion,removals}.test.ts',
  // Scenarios that simulate minutes or move megabytes.
  'test/system/scenarios/cluster/{attempts,auto-removal,clock-steps,disk-reserve,eviction,large-values,member-down,members,watching}.test.ts',
]

/**
 * Files that run one after another in the same process, so that the sources are loaded and optimized once and not
 * for every file. Their tests must leave no mocked module, changed environment, timer or server behind.
 */
export const SHARING_SUITES: readonly string[] = [
  'test/{core,dynamo,simulator}/**/*.test.ts',
  'test/extensions/{cache,watch}/**/*.test.ts',
  'test/server/{http,node,service}/**/*.test.ts',
  'test/support/protocol/**/*.test.ts',
  'test/system/scenarios/**/*.test.ts',
  'test/tooling/{check,ci,docs}/**/*.test.ts',
  'test/tools/capacity/**/*.test.ts',
]

/** The files in those folders that need a process of their own, because they replace a module or measure the heap. */
export const ISOLATED_SUITES: readonly string[] = [
  'test/core/ring/placement.test.ts',
  'test/server/http/{listeners,watch}.test.ts',
  'test/dynamo/storage/item.test.ts',
]
