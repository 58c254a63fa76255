"""Runs at the start of every Python process in the clone, as its `sitecustomize`, so that it also reaches the servers that a test starts.

It imports as little as it can, because some tests check which modules a command loads.
"""

import marshal
import os
import sys

REACH = "BLOOMPY_REACH"
"""Names a file with one byte for each line of the source. All processes of a test map it, and set the bytes of the lines that they run."""
OFFSETS = "BLOOMPY_OFFSETS"
"""Names a file that says where the bytes of each source file begin."""
PLANTED = "BLOOMPY_PLANTED"
"""Names a file that maps the paths of modules to the source that replaces them."""
_TOOL = 3
"""An id for `sys.monitoring` that isn't reserved for debuggers, coverage or profilers."""
_IS_FUNCTION = 1
"""A flag of code objects. What runs during an import belongs to no test."""


def _load(variable):
    with open(os.environ[variable], "rb") as file:
        return marshal.load(file)


def mark_lines():
    """Mark each line of the source when it first runs, and return the marks. Even a process that is killed loses none of them."""
    import mmap

    offsets = _load(OFFSETS)
    with open(os.environ[REACH], "r+b") as file:
        marks = mmap.mmap(file.fileno(), 0, trackfd=False)
    monitoring = sys.monitoring

    def on_start(code, _):
        if code.co_flags & _IS_FUNCTION and code.co_filename in offsets:
            monitoring.set_local_events(_TOOL, code, monitoring.events.LINE)
        return monitoring.DISABLE

    def on_line(code, line):
        marks[offsets[code.co_filename] + line] = 1
        return monitoring.DISABLE

    monitoring.use_tool_id(_TOOL, "reach")
    monitoring.register_callback(_TOOL, monitoring.events.PY_START, on_start)
    monitoring.register_callback(_TOOL, monitoring.events.LINE, on_line)
    monitoring.set_events(_TOOL, monitoring.events.PY_START)
    # A campaign doesn't fork while a tool watches it, and the tests of forking need it to.
    get_tool = monitoring.get_tool
    monitoring.get_tool = lambda tool: None if tool == _TOOL else get_tool(tool)
    return marks


def plant_mistakes():
    """Import some modules from edited source. The files stay as they are, so several trials can share the clone and its caches."""
    from importlib.machinery import SourceFileLoader

    sources = _load(PLANTED)
    get_code = SourceFileLoader.get_code

    def get_planted_code(loader, name):
        if loader.path in sources:
            return compile(sources[loader.path], loader.path, "exec", dont_inherit=True)
        return get_code(loader, name)

    SourceFileLoader.get_code = get_planted_code


if __name__ == "sitecustomize":
    if os.access(os.environ.get(REACH, ""), os.W_OK):  # A process of another user has no access.
        mark_lines()
    if os.access(os.environ.get(PLANTED, ""), os.R_OK):
        plant_mistakes()
