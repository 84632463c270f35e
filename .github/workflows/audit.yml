# Checks the lock file against npm's advisories. It is apart from ci.yml, whose verdict on a commit never changes.
name: Audit

on:
  push:
    branches: [main]
  pull_request:
    paths: [package.json, package-lock.json]
  schedule:
    - cron: '41 3 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          package-manager-cache: false
      - name: Audit the libraries of a node
        run: npm audit --omit=dev
      - name: Audit the libraries of the console, and the development tools
        run: npm audit --audit-level=moderate
