# This workflow has never run, because the project has no public repository yet. Only actionlint has checked it.
# Nobody has tried bloompy on macOS or on a real Windows either, so expect failures there at first.
# All logic is in the scripts of .ci, so that you can repeat each failure on your own machine.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  run:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest]
        share: [1/4, 2/4, 3/4, 4/4]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # tests/compat takes the previous release from the history
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          # .ci/run finds both by their names, python3.14 and python3.15.
          python-version: |
            3.14
            3.15
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      # The runner's user is not root, so the end of the log lists the tests that were left out.
      - run: .ci/run --share ${{ matrix.share }}

  # .ci/wine runs the same tests under Wine. tests/windows/selection.py lists them.
  windows:
    runs-on: windows-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - run: python -m venv .venv
      - run: .venv\Scripts\python -m pip install -c requirements-dev.lock -e ".[test,parquet]" ipykernel
      - run: .venv\Scripts\python -m pytest -n auto -m "not slow" --no-skips
