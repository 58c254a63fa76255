"""The errors of the file system have the classes that Python uses for their errno."""

from __future__ import annotations

import errno
import pickle
from contextlib import closing

import pytest

from bloompy.sim import Simulation
from bloompy_fs import FsError, LocalCluster
from bloompy_fs.errors import error_of
from tests.pooled_simulations import POOL


@pytest.mark.parametrize("code", ["ENOENT", "EEXIST", "ENOTDIR", "EISDIR", "EACCES", "EPERM", "ENOTEMPTY"])
def test_an_error_has_the_class_of_its_errno_also_after_pickling(code: str) -> None:
    number = getattr(errno, code)
    sent = error_of(code, "/a", result=("some words",))
    for error in (sent, pickle.loads(pickle.dumps(sent))):
        assert isinstance(error, FsError)
        assert isinstance(error, type(OSError(number, "")))
        assert (error.errno, error.strerror, error.filename) == (number, "some words", "/a")


@pytest.mark.slow
def test_a_denied_request_is_a_permission_error() -> None:
    with closing(Simulation(trace=False, pool=POOL)) as sim:
        cluster = LocalCluster(0, sim=sim).start()
        cluster.client().mkdir("/d", permission=0o700)
        bob = cluster.client(user="bob")
        for forbidden in (lambda: bob.ls("/d"), lambda: bob.chmod("/d", 0o777), lambda: bob.put(b"", "/d/f"), lambda: bob.open("/d/f")):
            with pytest.raises(PermissionError):
                forbidden()
