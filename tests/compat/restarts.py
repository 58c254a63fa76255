"""Starts a server of any release again and again, and imports its modules only once.

    python restarts.py MODULE…

The script imports the modules, and prints "ready". Each line of its input has the words of a `bloompy` command, as JSON.
The script forks a process for the command, and prints first the process id and later the exit status. Servers write to its standard error.
"""

import gc
import json
import os
import runpy
import select
import signal
import subprocess
import sys
from contextlib import suppress
from importlib import import_module


class Restartable:
    """A server that can start again after it has ended. `poll`, `wait` and `terminate` work like those of `subprocess.Popen`.

    Each replica needs its own instance. Otherwise all replicas would have the same hashes, which could hide a divergence.
    """

    def __init__(self, python, modules, log, env, cwd):
        with log.open("a") as output:
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": output}
            # `poll` would miss a line that is in a buffer already.
            self._script = subprocess.Popen([python, "-P", __file__, *modules], env=env, cwd=cwd, bufsize=0, **pipes)
        self._pid = None
        self._status = 0
        assert self._script.stdout.readline() == b"ready\n", log.read_text()

    def start(self, words):
        assert self.poll() is not None, "the server is still running"
        self._script.stdin.write(f"{json.dumps(words)}\n".encode())
        self._pid = int(self._script.stdout.readline())
        self._status = None

    def poll(self, timeout_s=0):
        if self._status is None:
            output = select.poll()
            output.register(self._script.stdout, select.POLLIN)
            if output.poll(1000 * timeout_s):
                self._status = int(self._script.stdout.readline())
        return self._status

    def wait(self, timeout_s):
        assert self.poll(timeout_s) is not None, f"the server did not end within {timeout_s} s"
        return self._status

    def terminate(self):
        self._signal(signal.SIGTERM)

    def close(self):
        """Kill the server, and end the script."""
        self._signal(signal.SIGKILL)
        self._script.communicate()

    def _signal(self, number):
        if self.poll() is None:
            with suppress(ProcessLookupError):
                os.kill(self._pid, number)


def main(modules):
    gc.disable()  # Importing creates no garbage.
    for module in modules:
        import_module(module)
    gc.freeze()
    gc.enable()
    print("ready", flush=True)
    for line in sys.stdin:
        pid = os.fork()
        if pid == 0:
            os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
            os.dup2(2, 1)
            sys.argv[1:] = json.loads(line)
            runpy.run_module("bloompy", run_name="__main__", alter_sys=True)
            return
        print(pid, flush=True)
        _, status = os.waitpid(pid, 0)
        print(os.waitstatus_to_exitcode(status), flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
