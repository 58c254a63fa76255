"""`check_files` accepts our NameNodes in all shapes, names the clause that a wrong one breaks, and leaves existing files alone."""

import pytest

from bloompy import rule
from bloompy.errors import UsageError
from bloompy_fs import LocalCluster
from bloompy_fs.boom import BoomNameNode
from bloompy_fs.testing import check_files
from tests.boom.served_programs import LACKING

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(("namenodes", "partitions"), [(1, 1), (3, 1), (1, 2), (3, 2)])
@pytest.mark.parametrize(("program", "without"), [(BoomNameNode, LACKING), (None, ())], ids=["small", "full"])
def test_our_namenodes_keep_the_contract(plain_sim, program, without, namenodes, partitions):
    with LocalCluster(1, namenodes=namenodes, partitions=partitions, program=program, sim=plain_sim) as cluster, cluster.client() as fs:
        under = "/data" if fs.exists("/data") else "/"
        check_files(fs, without=without, under=under)
        assert not fs.ls(under)


def never_refusing(ignored_code):
    class Lenient(BoomNameNode):
        def refuse(self, request, code, words=""):
            if code != ignored_code:
                self.refused_request <= (request.session, request.reqid, code, words)

    return Lenient


class NeverInto(BoomNameNode):
    def destination(self, path, target, into):
        return target


class LosesShortChunks(BoomNameNode):
    @rule
    def lose(self):
        self.fchunk <- (c for c in self.fchunk if c.length == 2)


@pytest.mark.parametrize(("mistake", "clause"), [
    ("ENOTEMPTY", "rm removes a file or an empty directory"),
    ("EISDIR", "only a file can be written or read"),
    ("EBUSY", "the root cannot be removed"),
    (NeverInto, "a move to a directory"),
    (LosesShortChunks, "a file holds the bytes"),
])
def test_a_mistake_breaks_its_clause(plain_sim, mistake, clause):
    program = never_refusing(mistake) if isinstance(mistake, str) else mistake
    with LocalCluster(1, program=program, sim=plain_sim) as cluster, cluster.client() as fs, pytest.raises(AssertionError, match=clause):
        check_files(fs, without=LACKING)


def test_a_failing_check_leaves_existing_files_alone_and_does_not_risk_the_root(plain_sim):
    with LocalCluster(1, program=never_refusing("EBUSY"), sim=plain_sim) as cluster, cluster.client() as fs:
        names = ["a", "check-files-1"]
        for name in names:
            fs.put(name.encode(), f"/{name}")
        with pytest.raises(AssertionError, match="add 'truncate' to without="):
            check_files(fs, without="append")
        with pytest.raises(UsageError, match="cannot do without 'mkdir'"):
            check_files(fs, without=["mkdir"])
        assert [fs.read(f"/{entry.name}").decode() for entry in fs.ls("/")] == names
