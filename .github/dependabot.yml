# Proposes updates every week. Minor and patch releases share a pull request, because each one costs a full run of CI.
version: 2
updates:
  - package-ecosystem: npm
    directory: /
    schedule:
      interval: weekly
    # A broken or malicious release is usually withdrawn within days. Security updates do not wait.
    cooldown:
      default-days: 7
    groups:
      msgpackr:
        patterns: ['msgpackr*', '@msgpackr-extract/*']
      runtime:
        dependency-type: production
        update-types: [minor, patch]
      development:
        dependency-type: development
        update-types: [minor, patch]
    ignore:
      # These types follow the oldest Node that the project supports.
      - dependency-name: '@types/node'
        update-types: ['version-update:semver-major']
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: weekly
    groups:
      actions:
        patterns: ['*']
