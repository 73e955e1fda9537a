# Runs each stage of the gate as a job of its own. docs/internals/gate.md describes the stages and this workflow.
name: gate

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: gate-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      stages: ${{ steps.read.outputs.stages }}
      go: ${{ steps.read.outputs.go }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Read the stages from .ci/run, and the version of Go from go.mod
        id: read
        # prebuild only fills the cache for race, and jobs share no cache.
        run: |
          stages=$(.ci/run list | grep -vx prebuild | jq -Rnc '[inputs]')
          go=$(sed -nE 's/^go ([0-9]+\.[0-9]+).*/\1/p' go.mod)
          printf '%s\n' "stages=$stages" "go=$go" >>"$GITHUB_OUTPUT"

  stage:
    name: ${{ matrix.stage }}
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.plan.outputs.stages) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      # The stages install Debian 12's packages as root. This image also has Node 26, git, make and gcc.
      image: node:26-bookworm
      # Without --init, nothing reaps the orphans of the programs that tests kill, so they seem to be alive.
      # Chromium and PostgreSQL need more shared memory than Docker's 64 MB.
      options: --init --shm-size=2g
      env:
        LANG: C.UTF-8
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the stages build earlier releases, and find new files by the history
          persist-credentials: false
      - name: Let git use the checkout, whose directory belongs to the runner's user
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-go@v6
        with:
          go-version: ${{ needs.plan.outputs.go }}
          check-latest: true
          cache: false # all jobs would have one key, so the first to end would fill the cache for all
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          micromamba-version: 2.9.0-0
          init-shell: none
      - run: .ci/run "$STAGE"
        env:
          STAGE: ${{ matrix.stage }}
