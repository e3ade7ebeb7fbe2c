# The slow suite in shards: from Monday to Saturday as `npm run slow`, and on Sunday as the deep run, `npm run nightly`.
name: slow

on:
  schedule:
    - cron: "17 2 * * 1-6"
    - cron: "17 2 * * 0"
  workflow_dispatch:
    inputs:
      deep:
        description: The deep run
        type: boolean
  workflow_call:

permissions:
  contents: read

jobs:
  shard:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8]
    env:
      SCRIPT: ${{ (inputs.deep || github.event.schedule == '17 2 * * 0') && 'nightly' || 'slow' }}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # tests build earlier releases
          persist-credentials: false
      - name: Keep Kubernetes, which takes longest to build
        uses: actions/cache@v6
        with:
          path: build/kubernetes
          key: kubernetes-${{ env.SCRIPT }}-${{ matrix.shard }}-${{ hashFiles('test/support/programs/kubernetes-node.ts', 'test/support/kubernetes/**/*.go', 'test/support/kubernetes/go.*', 'test/support/flannel/**') }}
      - name: Download and build what the tests need
        uses: ./.github/actions/in-debian
        # If something can't be made, the tests that don't need it still run, and the others fail.
        continue-on-error: true
        with:
          run: npm run ${{ env.SCRIPT }} -- --shard ${{ matrix.shard }}/${{ strategy.job-total }} --prepare
      - name: Run the tests
        uses: ./.github/actions/in-debian
        with:
          run: npm run ${{ env.SCRIPT }} -- --shard ${{ matrix.shard }}/${{ strategy.job-total }}
      - name: Keep the logs of failures
        if: failure() || cancelled()
        uses: actions/upload-artifact@v7
        with:
          name: slow-${{ matrix.shard }}
          path: |
            build/slow
            !build/slow/passed
          retention-days: 30
