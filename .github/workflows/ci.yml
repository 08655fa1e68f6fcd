# Runs the suites of .ci/run in parallel.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # by release.yml

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        suite:
          - unit
          - lint
          - commands
          - race
          - simulation
          - chaos
          - integration
    uses: ./.github/workflows/suite.yml
    with:
      suite: ${{ matrix.suite }}
