# This workflow passes actionlint, but has not run on GitHub yet. docs/internals/releasing.md has its set-up.
name: Publish

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      image: node:20-bookworm
      # The tests leave orphans for init to reap, keep databases in memory and mount a small disk.
      options: --init --shm-size 8g --privileged
    steps:
      - uses: actions/checkout@v4
        with:
          # The compatibility tests check out the released commits.
          fetch-depth: 0
          persist-credentials: false
      - name: Compare the tag and the repository with package.json
        shell: bash
        run: |
          version=$(node -p 'require("./package.json").version')
          url=$(node -p 'require("./package.json").repository?.url ?? ""')
          [ "$GITHUB_REF_NAME" = "v$version" ] ||
            { echo "The tag is $GITHUB_REF_NAME, but the version is $version."; exit 1; }
          [[ "${url%.git}" = *"github.com/$GITHUB_REPOSITORY" ]] ||
            { echo "Provenance needs repository.url in package.json to name $GITHUB_REPOSITORY."; exit 1; }
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
        env:
          CHECKED_TARBALL: hookledger.tgz
      - uses: actions/upload-artifact@v4
        with:
          name: tarball
          path: hookledger.tgz
          if-no-files-found: error

  # Only this job can get npm's short-lived credential, and it runs none of the dependencies' code.
  publish:
    needs: check
    runs-on: ubuntu-latest
    environment: npm
    permissions:
      id-token: write
    steps:
      # Trusted publishing needs npm 11.5.1, which Node 24 has.
      - uses: actions/setup-node@v4
        with:
          node-version: 24
      - uses: actions/download-artifact@v4
        with:
          name: tarball
      - run: npm publish ./hookledger.tgz --provenance --access public
