"""The commands of `bloompy mr`.

Begin with `command_group.py`. Each module that is imported here adds its commands to the group. A command imports its implementation only
when it runs, so that `--help` stays fast.
"""

from __future__ import annotations

from importlib import import_module

from bloompy_mr.commands.command_group import mr as mr

# An `import` statement would never run under PYTHON_LAZY_IMPORTS=all, since nothing uses these names.
for _module in ("flows", "jobs", "jobtracker", "logs", "run", "simulate", "streaming", "tasktracker"):
    import_module(f"{__name__}.{_module}")
