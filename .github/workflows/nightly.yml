# Runs every workload of the simulator on fresh seeds, and the whole of every step of the release check.
# It is apart from ci.yml, whose verdict on a commit never changes.
name: Nightly

on:
  schedule:
    - cron: '23 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  simulate:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        workload: [ordinary, atomic, data-types, buckets, transactions, operator, damage]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm ci --no-audit --no-fund
      - name: Run fresh seeds
        # Naming the shell turns on pipefail, without which tee would hide a failure.
        shell: bash
        env:
          WORKLOAD: ${{ matrix.workload }}
          SEED_COUNT: 1000
        run: |
          first=$(shuf -i 1000000-2000000000 -n 1)
          options=(--seeds "$first..$((first + SEED_COUNT - 1))" --stop-first)
          if [ "$WORKLOAD" != ordinary ]; then options+=("--$WORKLOAD"); fi
          echo "At commit $GITHUB_SHA: npm run simulate -- ${options[*]}" | tee -a "$GITHUB_STEP_SUMMARY"
          if ! npm run -s simulate -- "${options[@]}" --jobs "$(nproc)" | tee "$RUNNER_TEMP/report.txt"; then
            sed -n '/; replay: /s/^ */::error::/p' "$RUNNER_TEMP/report.txt"
            exit 1
          fi

  release-check:
    strategy:
      fail-fast: false
      matrix:
        # test/tooling/ci/release-plan.test.ts compares these with the plan.
        step:
          - checks
          - explore-commands
          - explore-key-steps
          - explore-key-walks
          - explore-long
          - explore-walks
          - explore-wide
          - installers
          - mutants-atomic
          - mutants-buckets
          - mutants-damage
          - mutants-data-types
          - mutants-operator
          - mutants-ordinary-1
          - mutants-ordinary-2
          - mutants-transactions
          - partition-mutants
          - runtimes
          - suites-clients
          - suites-disk-faults
          - suites-engine
          - suites-package
          - suites-partitions
          - suites-quiet
          - suites-releases
          - suites-rest
          - suites-scenarios
          - suites-server
          - suites-simulator
          - suites-system
          - torture-ageing
          - torture-atomic
          - torture-checkpoints
          - torture-disk
          - torture-elastic
          - torture-hostile
          - torture-identity
          - torture-kill
          - torture-listing
          - torture-members
          - torture-overload
          - torture-partition
          - torture-pause
          - torture-power
          - torture-reachability
          - torture-snapshots
          - torture-steps
          - torture-transactions
          - torture-upgrade
          - torture-upgrade-no-secret
          - torture-wipe
    uses: ./.github/workflows/tests.yml
    with:
      command: .ci/run --release --whole ${{ matrix.step }}
      # The step's own deadline comes first.
      minutes: 300
