// Which test files are long. `npm run test:long` runs these, and `npm test` all others.

export const LONG_SUITES: readonly string[] = [
  // Real processes, packages and images.
  'test/integration/**/*.test.ts',
  'test/release/**/*.test.ts',
  'test/adapters/{bucket-creation,keyv,session,unstorage}.test.ts',
  'test/bench/requests.test.ts',
  'test/examples.test.ts',
  'test/resp/{clients,cluster,differential,first-use,libraries,scripts,security}.test.ts',
  'test/deploy/image.test.ts',
  'test/console/{cluster,editor,processes}.test.ts',
  'test/client/{atomic,buckets,calls,failover,routing}.test.ts',
  'test/cli/{compile-cache,start-addresses,start-resources}.test.ts',
  // Fuzzing, and runs of many seeds.
  'test/fuzz/{engine,http}.test.ts',
  'test/simulator/{command-line,crash-points,partitions.property,seeds}.test.ts',
  'test/simulator/merge/command-line.test.ts',
  // Exhaustive sweeps over disk faults, and very large values.
  'test/storage/{crash-in-corruption,crash-in-start,every-disk-fault,failed-sync,leftovers}.test.ts',
  'test/replica/corruption.test.ts',
  'test/scenarios/cluster/{atomic-faults,data-types,wide-siblings}.test.ts',
  // Sweeps over the moments of a bucket's deletion.
  'test/scenarios/cluster/bucket-deletion.test.ts',
]
