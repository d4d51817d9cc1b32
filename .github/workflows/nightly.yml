name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    name: full on Node ${{ matrix.node }}
    runs-on: ubuntu-latest
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        include:
          - { node: "26", runtimes: "node,bun,deno" }
          # This finds what a later line of Node breaks.
          - { node: latest, runtimes: node }
    steps:
      - uses: actions/checkout@v7
        with:
          # The compatibility tests build the last release from its commit.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: ${{ matrix.node }}
          cache: npm
      # The tests install programs that Ubuntu lacks, such as SeaweedFS and kube-apiserver, with micromamba.
      # The image has Chrome, systemd and Docker.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Install the programs that the full tests use
        run: |
          sudo apt-get update
          sudo apt-get install --yes btrfs-progs haproxy iproute2 nftables nginx postgresql prometheus redis-server spin \
            strace wine wine64 xfsprogs
          echo "VIEWSTAMP_POSTGRES=$(find /usr/lib/postgresql -type d -name bin | sort | tail -n 1)" >> "$GITHUB_ENV"
      - run: npm ci
      # Network faults, power cuts, units and containers need root.
      # With --strict, a missing program or right fails the run.
      - run: sudo --preserve-env --set-home env "PATH=$PATH" npm run test:full -- --strict --runtime=${{ matrix.runtimes }}
