# Runs every workload of the simulator on fresh seeds, and the whole of each step of which the release check runs a share.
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
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 24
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

  whole:
    runs-on: ubuntu-24.04
    # The step's own deadline comes first.
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        step:
          - explore-commands
          - explore-long
          - explore-walks
          - explore-wide
          - torture-ageing
          - torture-kill
          - torture-members
          - torture-partition
          - torture-power
          - torture-snapshots
          - torture-steps
          - torture-transactions
    # The scenarios create network namespaces and mount file systems as root.
    container:
      image: node:24-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          # The explorer takes the latest release from the history.
          fetch-depth: 0
          persist-credentials: false
      - name: Install the tools for network and disk faults
        run: |
          apt-get update -qq
          apt-get install -qq -y --no-install-recommends e2fsprogs iproute2 nftables strace
      - name: Let root use the checkout
        run: git config --system --add safe.directory '*'
      - run: npm ci --no-audit --no-fund
      - run: npm run test:release -- --whole ${{ matrix.step }}
      - name: Print the step's log
        if: always()
        run: cat .release-check/*/*.log
