// Which test files are long, and which may share a process. `npm run test:long` runs the long ones, and `npm test` all
// others.

/** Whether this is `npm run test:release`, which also runs the cases that take too long for every commit. */
export const IS_RELEASE: boolean = process.env['QUORATE_TEST_RELEASE'] === '1'

export const LONG_SUITES: readonly string[] = [
  // Real processes, packages and images.
  'test/integration/**/*.test.ts',
  'test/release/**/*.test.ts',
  'test/adapters/{bucket-creation,keyv,session,unstorage}.test.ts',
  'test/bench/requests.test.ts',
  'test/examples.test.ts',
  'test/resp/{clients,cluster,collections,differential,first-use,large-values,libraries,scripts,security,several-keys,small-heap}.test.ts',
  'test/deploy/{image,monitoring,nginx}.test.ts',
  'test/console/{cluster,data,editor,processes}.test.ts',
  'test/client/{applications,atomic,buckets,calls,codecs,dispatcher-failover,failover,routing}.test.ts',
  'test/cli/{compile-cache,start-addresses,start-log,start-resources}.test.ts',
  // Tests that need Linux, root, GNU tools, Helm or the Docker client.
  'test/cli/completion.test.ts',
  'test/deploy/{helm,stack,swarm-functions}.test.ts',
  'test/http/listeners.test.ts',
  'test/io/{data-directory,descriptors,directory-lock,full-disk}.test.ts',
  // Fuzzing, and runs of many seeds.
  'test/fuzz/{engine,http}.test.ts',
  'test/simulator/{command-line,crash-points,seeds}.test.ts',
  'test/simulator/merge/command-line.test.ts',
  'test/mutants/run.test.ts',
  // Exhaustive sweeps over disk faults, and very large values.
  'test/storage/{crash,crash-in-corruption,crash-in-start,every-disk-fault,failed-sync,leftovers}.test.ts',
  'test/{replica,storage}/corruption.test.ts',
  'test/storage/ranges-corruption.test.ts',
  'test/scenarios/cluster/{atomic-faults,data-types,held-up-writes,wide-siblings}.test.ts',
  // Sweeps over the moments of a bucket's deletion and a member's removal.
  'test/scenarios/cluster/{absent-members,bucket-deletion,removals}.test.ts',
  // Scenarios that simulate minutes or move megabytes.
  'test/scenarios/cluster/{attempts,auto-removal,clock-steps,disk-reserve,eviction,large-values,member-down,members,watching}.test.ts',
]

/**
 * Files that run one after another in the same process, so that the sources are loaded and optimized once and not
 * for every file. Their tests must leave no mocked module, changed environment, timer or server behind.
 */
export const SHARING_SUITES: readonly string[] = [
  'test/{cache,cluster,coordinator,core,link,node,protocol,repair,replica,storage}/**/*.test.ts',
  'test/{capacity,check,ci,docs,http,scenarios,service,simulator,watch}/**/*.test.ts',
]

/** The files in those folders that need a process of their own, because they replace a module or measure the heap. */
export const ISOLATED_SUITES: readonly string[] = [
  'test/core/ring/placement.test.ts',
  'test/http/{listeners,watch}.test.ts',
  'test/storage/item.test.ts',
]
