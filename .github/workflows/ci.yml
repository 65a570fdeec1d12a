# This workflow passes actionlint, but has not run on GitHub yet.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # The first job is the default run. The others share every test file that it leaves out.
  run:
    name: ${{ matrix.part || 'default' }}
    runs-on: ubuntu-latest
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        part: ['', rest 1/6, rest 2/6, rest 3/6, rest 4/6, rest 5/6, rest 6/6]
    container:
      image: node:26-bookworm
      # The tests leave orphans for init to reap, keep databases in memory and mount a small disk.
      options: --init --shm-size 8g --privileged
    steps:
      - uses: actions/checkout@v6
        with:
          # The compatibility tests check out the released commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run ${{ matrix.part }}
        env:
          CHECKED_TARBALL: hookledger.tgz
      - if: matrix.part == '' && github.ref_type == 'tag'
        uses: actions/upload-artifact@v7
        with:
          name: tarball
          path: hookledger.tgz
          if-no-files-found: error

  # The README's commands, as an ordinary user.
  readme:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest]
    runs-on: ${{ matrix.os }}
    env:
      TZ: Pacific/Auckland
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: npm ci
      - run: npm test
