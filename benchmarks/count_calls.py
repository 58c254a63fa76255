"""Runs a module as `python -m` does, and prints the number of function calls as its last line: `count_calls.py MODULE ARGUMENT…`."""

import cProfile
import runpy
import sys

if __name__ == "__main__":
    del sys.argv[0]
    profile = cProfile.Profile(subcalls=False)
    try:
        profile.runcall(runpy.run_module, sys.argv[0], run_name="__main__", alter_sys=True)
    finally:
        print(sum(entry.callcount for entry in profile.getstats()))
