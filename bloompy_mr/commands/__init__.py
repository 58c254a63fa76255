"""The command line `bloompy mr`.

Begin with `group.py`. Each file that is imported here adds its commands to the group. A command imports what does the work when it
runs, so that `--help` stays quick.
"""

from __future__ import annotations

from bloompy_mr.commands import flows as flows
from bloompy_mr.commands import jobs as jobs
from bloompy_mr.commands import jobtracker as jobtracker
from bloompy_mr.commands import logs as logs
from bloompy_mr.commands import run as run
from bloompy_mr.commands import simulate as simulate
from bloompy_mr.commands import streaming as streaming
from bloompy_mr.commands import tasktracker as tasktracker
from bloompy_mr.commands.group import mr as mr
