# The machine on which ci.yml and nightly.yml call .ci/run.
name: Tests

on:
  workflow_call:
    inputs:
      command:
        type: string
        required: true
      minutes:
        type: number
        required: true

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    # .ci/run takes its tools from Debian 12, and the tests create network and mount namespaces as root.
    container:
      image: node:26-bookworm
      options: --privileged --init --sysctl net.ipv6.conf.lo.disable_ipv6=0
    steps:
      - uses: actions/checkout@v7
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
      - run: ${{ inputs.command }}
      - name: Print the logs of the release check
        if: always() && hashFiles('.release-check/*/*.log') != ''
        run: cat .release-check/*/*.log
