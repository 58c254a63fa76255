# The hooks call the tools in .venv, so they have the same versions and settings as `.ci/run`. CONTRIBUTING.md says how to install them.
minimum_pre_commit_version: "4.0"
default_install_hook_types: [pre-commit, pre-push]
default_stages: [pre-commit]

repos:
  - repo: local
    hooks:
      - id: lint
        name: lint Python
        language: system
        entry: .venv/bin/ruff check --force-exclude
        types_or: [python, pyi]
        require_serial: true
      - id: format-python
        name: format Python
        language: system
        entry: .venv/bin/ruff format --force-exclude
        types_or: [python, pyi]
        require_serial: true
      - id: format-javascript
        name: format JavaScript
        language: system
        entry: .ci/format
        types: [javascript]
        pass_filenames: false
      - id: lock
        name: check that the lock fits pyproject.toml
        language: system
        entry: .venv/bin/python -m pytest --quiet tests/layers/test_lock.py
        files: ^(pyproject\.toml|requirements-dev\.lock)$
        pass_filenames: false
      - id: types
        name: check types
        language: system
        entry: .venv/bin/mypy
        types_or: [python, pyi]
        pass_filenames: false
        stages: [pre-push] # Without its cache, mypy is too slow for each commit.
