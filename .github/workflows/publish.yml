# This workflow passes actionlint, but has not run on GitHub yet. docs/internals/releasing.md has its set-up.
name: Publish

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  tag:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v6
        with:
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

  check:
    needs: tag
    uses: ./.github/workflows/ci.yml

  # Only this job can get npm's short-lived credential, and it runs none of the dependencies' code.
  publish:
    needs: check
    runs-on: ubuntu-latest
    environment: npm
    permissions:
      id-token: write
    steps:
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - uses: actions/download-artifact@v7
        with:
          name: tarball
      - run: npm publish ./hookledger.tgz --provenance --access public
