# The gate: lint, build, and all tests except the slow suite.
name: gate

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:

permissions:
  contents: read

concurrency:
  group: gate-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # tests build earlier releases
          persist-credentials: false
      - name: Keep Caddy until its recipe changes
        uses: actions/cache@v4
        with:
          path: ${{ runner.temp }}/cache/weft-release/caddy-*
          key: caddy-${{ hashFiles('scripts/release/caddy.ts', 'packaging/caddy/**', 'packaging/acme/**') }}
      - name: Keep the compiled crates until their versions or the compiler change
        uses: actions/cache@v4
        with:
          path: |
            native/target
            build/tcp
            build/sender
          key: crates-${{ hashFiles('.ci/Dockerfile', 'native/Cargo.*', 'native/tcp/Cargo.*', 'native/tcp/smoltcp.patch', 'bench/sender/Cargo.*') }}
      - uses: ./.github/actions/in-debian
        with:
          run: .ci/run
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: gate-report
          path: |
            build/*-report.json
            build/durations.json
          retention-days: 30
