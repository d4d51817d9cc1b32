name: Publish

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  release-check:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          # The compatibility tests build the last release from its commit.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      # The image has Chrome.
      - name: Install the programs that the release check uses
        run: |
          sudo apt-get update
          sudo apt-get install --yes nginx postgresql
          echo "VIEWSTAMP_POSTGRES=$(find /usr/lib/postgresql -type d -name bin | sort | tail -n 1)" >> "$GITHUB_ENV"
      - run: npm ci
      # With --strict, a missing program or right fails the run.
      - run: sudo --preserve-env --set-home env "PATH=$PATH" npm run release:check -- --strict

  publish:
    needs: [test, release-check]
    runs-on: ubuntu-latest
    timeout-minutes: 15
    environment: release
    permissions:
      contents: read
      # Both registries take this token instead of a stored secret, and derive the provenance from it.
      id-token: write
    strategy:
      # A job for each registry, so that a failed one can run again alone.
      fail-fast: false
      matrix:
        registry: [npm, jsr]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - name: Check that the tag names the version
        run: |
          for file in package.json deno.json; do
            test "v$(jq --raw-output .version "$file")" = "$GITHUB_REF_NAME"
          done
      - run: npm ci
      - if: matrix.registry == 'npm'
        run: |
          npm pkg set repository.type=git "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
          npm publish --provenance --access public
      - if: matrix.registry == 'jsr'
        run: npx deno publish
