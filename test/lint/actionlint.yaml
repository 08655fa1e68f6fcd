# The linter for GitHub Actions workflows, which make lint installs with micromamba.
channels: [conda-forge]
dependencies:
  - actionlint=1.7.12
