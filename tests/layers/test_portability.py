"""What differs on Windows stays in `bloompy/base/os_compat`."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]

NOT_PORTABLE = [
    r"import (?:fcntl|grp|msvcrt|pty|pwd|resource|termios|_winapi)\b",
    r"from (?:fcntl|grp|msvcrt|pty|pwd|resource|termios|_winapi) import",
    r"os\.(?:fork|register_at_fork|kill|killpg|setsid|[gs]etpgid|[gs]etpriority|nice|sysconf|uname|getloadavg|gete?[ug]id|name)\b",
    r"os\.(?:p(?:read|write)v?|sendfile|f?statvfs|fchdir|fchmod|f?chown|mkfifo|O_CLOEXEC|O_DIRECTORY|O_NOFOLLOW|O_NONBLOCK)\b",
    r"os\.open\b(?!\(os\.devnull)",
    r"signal\.(?:SIG(?:ALRM|BUS|CHLD|CONT|HUP|KILL|PIPE|QUIT|STOP|USR)|alarm|setitimer|pthread_)",
    r"socket\.(?:AF_UNIX|MSG_DONTWAIT|send_fds|recv_fds)",
    r"select\.e?poll",
    r"time\.(?:tzset|clock_gettime)",
    r"shlex\.quote",
    r"IS_WINDOWS",
    r'platform [!=]= "win32"',
]
DEFAULT_ENCODING = [r"read_text\(\)", r"write_text(?<!formatter\.write_text)\((?!.*utf-8).+", r'open\((?:[\w.]+, )?"[rwax]\+?"\)']
EXCEPTIONS = {
    "bloompy/base/os_compat/": "It has the differences.",
    "bloompy/runtime/machine/files.py": "Only real jobs make named pipes.",
    "bloompy/runtime/machine/unix_only.py": "It rejects server commands and real jobs on Windows.",
    "bloompy/runtime/explainer/child_process.py": "It forks only where it can.",
    "bloompy/testing/fault_search/parallel/": "It forks only where it can.",
    "bloompy/commands/serving/launchers.py": "Only server commands need these calls.",
    "bloompy/commands/serving/options.py": "Only server commands need these calls.",
    "bloompy/commands/serving/parent_watchdog.py": "Only server commands need these calls.",
    "bloompy_mr/streaming/external_command.py": "Only real jobs need these calls.",
    "bloompy_mr/tracker/process_handles.py": "Only real jobs need these calls.",
    "bloompy_mr/worker/fork_server.py": "Only real jobs need these calls.",
}


def uses(patterns: list[str]) -> Iterator[str]:
    """Yield "file: text" for each match in the source, unless it is in backticks or ends a longer name."""
    for path in ROOT.glob("bloompy*/**/*.py"):
        source = path.read_text(encoding="utf-8")
        for pattern in patterns:  # Each pattern begins with plain text, which `re` finds quickly.
            for match in re.finditer(pattern, source):
                if not re.match(r"[\w`]", source[match.start() - 1]):
                    yield f"{path.relative_to(ROOT).as_posix()}: {match[0]}"


def test_other_code_uses_os_compat() -> None:
    all_uses = list(uses(NOT_PORTABLE))
    assert [use for use in all_uses if not use.startswith(tuple(EXCEPTIONS))] == []
    assert [place for place in EXCEPTIONS if not any(use.startswith(place) for use in all_uses)] == []


def test_text_files_name_their_encoding() -> None:
    """The default of Windows is not UTF-8."""
    assert list(uses(DEFAULT_ENCODING)) == []
