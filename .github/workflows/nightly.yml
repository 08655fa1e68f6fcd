# Runs the suites that ci.yml leaves out. To repeat a failure, check out its commit and run: WARREN_SEED=commit make test-full SUITES=NAME
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call: # by release.yml

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        suite:
          - platforms
          - race-slow
          - unit-long
          - next-level
          - simulation-long
          - operator
          - integration-long
          - rabbitmq
          - move
          - clients
          - ansible
          - amqp10
          - streams
          - dashboards
          - page
          - incidents
          - proofs
          - benchmark
          - known-bugs
          - releases
          - manifests
          - compose
          - publish
          - kubernetes
          - fuzz
          - campaign
    uses: ./.github/workflows/suite.yml
    with:
      suite: ${{ matrix.suite }}
      seed: commit
