name: CI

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
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    # .ci/run takes its tools from Debian 12, and the tests create network and mount namespaces as root.
    container:
      image: node:24-bookworm
      options: --privileged --init --sysctl net.ipv6.conf.lo.disable_ipv6=0
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests run earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: azure/setup-helm@v5
        with:
          version: v4.2.0
      - name: Install systemd-analyze and the Docker client
        run: |
          apt-get update -qq
          apt-get install -qq -y --no-install-recommends systemd
          curl -fsSL https://download.docker.com/linux/static/stable/x86_64/docker-28.2.2.tgz |
            tar -xz -C /usr/local/bin --strip-components=1 docker/docker
      - name: Let root use the checkout
        run: git config --system --add safe.directory '*'
      - run: .ci/run --shard=${{ matrix.shard }}/${{ strategy.job-total }}
