# Runs the README's two commands on macOS and Linux.
name: Quick start

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  quick-start:
    runs-on: ${{ matrix.os }}
    timeout-minutes: 25
    strategy:
      fail-fast: false
      matrix:
        os: [macos-15, ubuntu-24.04]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm ci --no-audit
      - name: Start a cluster, write through one node and read through another
        timeout-minutes: 5
        run: |
          npm start >"$RUNNER_TEMP/start.log" 2>&1 &
          cluster=$!
          trap 'cat "$RUNNER_TEMP/start.log"' EXIT
          until grep -q Ctrl-C "$RUNNER_TEMP/start.log"; do
            kill -0 "$cluster"
            sleep 1
          done
          curl -fsS -X PUT http://127.0.0.1:7480/v1/kv/shopping/erin -d milk
          test "$(curl -fsS http://127.0.0.1:7490/v1/kv/shopping/erin)" = milk
          kill "$cluster"
          wait "$cluster"
      # With CI set, a test that is skipped for lack of Linux or root would fail the run.
      - run: env -u CI npm test
