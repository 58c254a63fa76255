"""Runs a function as in an ordinary container, whose /etc/hosts lists ::1 for localhost although IPv6 is off. No route leads out of it."""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from bloompy.commands.serving.launchers import wait_for
from tests.hosts.namespaces import SEARCH_PATH, Namespaces

ROOT = Path(__file__).parents[2]
SECRET = "a secret of the tests"


def in_container(function, directory):
    """Call a function of a test module in a container, with `directory` as its working directory. It may edit the file `hosts` there."""
    trial = "unshare --user --map-root-user --net --mount --uts --pid --fork --mount-proc ip link set lo up"
    if subprocess.run(trial, shell=True, env={"PATH": SEARCH_PATH}, capture_output=True, check=False).returncode:
        pytest.skip("a container needs Linux's user namespaces, and the package iproute2")
    (directory / "hosts").write_text("::1 localhost ip6-localhost\n127.0.0.1 localhost\n127.0.0.1 container\n")
    setup = f"""
        hostname container
        ip link set lo up
        ip address del ::1/128 dev lo || true
        mount --bind {shlex.quote(str(directory / "hosts"))} /etc/hosts
    """
    code = f"import os, sys, {function.__module__} as tests; os.chdir(sys.argv[1]); tests.{function.__name__}()"
    environment = os.environ | {"PATH": SEARCH_PATH, "PYTHONPATH": str(ROOT), "BLOOMPY_SECRET": SECRET}
    with closing(Namespaces(setup)) as container:
        command = container.entering(sys.executable, "-c", code, str(directory))
        done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=600, check=False)
    assert done.returncode == 0, done.stderr


class Command:
    """A `bloompy` command that runs in the background until the container ends. `prelude` is Python code that runs before it."""

    def __init__(self, name, arguments, prelude=""):
        self._log = Path(f"{name}.log")
        code = f"{prelude}\nimport runpy\nrunpy.run_module('bloompy', run_name='__main__')"
        with self._log.open("wb") as log:
            self.process = subprocess.Popen([sys.executable, "-c", code, *arguments.split()], stdout=log, stderr=log)

    @property
    def output(self):
        return self._log.read_text()

    def wait_for_output(self, text):
        wait_for(lambda: self.process.poll() is not None or text in self.output, f"{text!r} in {self._log}", 300)
        assert text in self.output, f"{self._log}: {self.output}"
