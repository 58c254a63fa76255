"""How one NameNode answers the operations of a subclass, also if the request or the subclass is wrong."""

from __future__ import annotations

import errno
from typing import Any

import pytest

from bloompy import row, rule, table
from bloompy_fs import NameNode
from bloompy_fs.extending import ANYONE, SOMETHING, read, write
from tests.fs.extending.examples import Allowances, Note, Notes, Tags, Trash
from tests.fs.rules.story_runner import USERS
from tests.fs.rules.ticks import Stepped

pytestmark = pytest.mark.slow

REWRITINGS = {
    "/nothing": None,
    "/unknown": ("remove", ()),
    "/few": ("rename", ("/b",)),
    "/relative": ("rename", ("b", False, False)),
    "/read": ("stat", ()),
    "/admin": ("safemode", ("enter",)),
    "/tagged": ("tag", ("red",)),
}
"""What `Careless` makes of a `setrep` of these paths."""


class Careless(NameNode):
    to_echo = read(SOMETHING, needs=ANYONE)
    to_stamp = write(SOMETHING, needs=ANYONE)
    replicas = table("path -> count")
    held_back = table("feature")

    def rewritten(self, op, path, args):
        if op == "setrep" and path in REWRITINGS:
            return REWRITINGS[path]
        if op == "setrep":
            return op, (self.replicas[path].count,)
        return super().rewritten(op, path, args)

    @rule
    def answering_carelessly(self):
        self.result <= (row(e, value=Note("undeclared")) for e in self.to_echo)
        self.result <= (row(s, value=Note("undeclared")) for s in self.to_stamp)
        self.refused_request <= (row(e, code=errno.EBUSY, words="by number") for e in self.to_exists(path="/busy"))
        self.unadopted_feature <= self.held_back


class Mixed(Careless, Trash, Tags, Notes, Allowances):
    pass


class SteppedMixed(Stepped):
    kind = Mixed


@pytest.fixture
def stepped() -> Stepped:
    namenode = SteppedMixed()
    namenode.ask("mkdir", "/closed", 0o700)
    namenode.ask("create", "/closed/f", 1)
    namenode.ask("create", "/f", 1, 0o600)
    return namenode


@pytest.mark.parametrize(
    ("sent", "code", "words"),
    [
        (("untag", "/f"), "ENOSYS", ""),
        (("tag", "/f"), "EINVAL", ""),
        (("tag", "/f", 7), "EINVAL", ""),
        (("tag", "/f", "x" * 70_000), "EINVAL", ""),
        (("tag", "/f", "red", "nonce:ben:"), "EINVAL", ""),
        (("annotate", "/f", b"no note"), "EINVAL", ""),
        (("allow", "/f", "ann", 1), "EINVAL", ""),
        (("tag", "/missing", "red"), "ENOENT", ""),
        (("tagged", "/f", "red"), "ENOTDIR", ""),
        (("tag", "/f", "red"), "EACCES", "access=WRITE"),
        (("annotate", "/f", Notes.to_annotate._operation.parameters[0].values.to_plain(Note("a"))), "EPERM", "not the owner"),
        (("allow", "/", "ann", 1), "EACCES", "Superuser"),
        (("tagged", "/", "red"), "EACCES", 'inode="/closed"'),
        (("echo", "/closed/f"), "EACCES", "access=EXECUTE"),
        (("notes", "/"), "ENODATA", "the rules of Notes have no result for notes"),
        (("echo", "/"), "EBADMSG", "declare its type with returns="),
        (("stamp", "/"), "EBADMSG", "Careless.to_stamp was applied"),
        (("exists", "/busy"), "EBUSY", "by number"),
        (("setrep", "/nothing", 1), "EINVAL", "must return (op, args)"),
        (("setrep", "/unknown", 1), "EINVAL", "no operation 'remove'"),
        (("setrep", "/few", 1), "EINVAL", "(target, into, replace)"),
        (("setrep", "/relative", 1), "EINVAL", "an argument is invalid"),
        (("setrep", "/read", 1), "EINVAL", "must stay a write"),
        (("setrep", "/admin", 1), "EACCES", "Superuser"),
        (("setrep", "/f", 1), "EINVAL", "a row that does not exist"),
    ],
)
def test_a_request_that_cannot_succeed_gets_its_error(stepped: Stepped, sent: tuple[Any, ...], code: str, words: str) -> None:
    answered_code, result = stepped.outcome(*sent, session=USERS["ann"])
    assert answered_code == code
    assert words in "".join(result)
    assert not stepped.namenode.tag.rows()


def test_safe_mode_stops_the_writes_of_a_subclass(stepped: Stepped) -> None:
    stepped.ask("safemode", "/", "enter")
    assert stepped.outcome("tag", "/f", "red")[0] == "EROFS"
    assert stepped.outcome("allow", "/", "ann", 1)[0] == "EROFS"


def test_a_request_that_is_rewritten_to_a_new_write_waits_for_its_feature(stepped: Stepped) -> None:
    stepped.ask("create", "/tagged", 1)
    stepped.namenode.held_back.insert(("write:tag/1",))
    assert stepped.outcome("setrep", "/tagged", 1)[0] == "EAGAIN"
    stepped.namenode.held_back.delete(("write:tag/1",))
    stepped.ask("setrep", "/tagged", 1)
    assert [tag.word for tag in stepped.namenode.tag] == ["red"]


def test_writes_that_arrive_together_do_not_exceed_a_limit(stepped: Stepped) -> None:
    stepped.ask("chmod", "/", 0o777)
    stepped.ask("allow", "/", "ann", 2)
    numbers = [stepped.send(USERS["ann"], "mkdir", f"/d{number}") for number in range(4)]
    stepped.settle()
    assert [stepped.answers()[USERS["ann"], number][0] for number in numbers] == ["", "", "EDQUOT", "EDQUOT"]


def test_namesakes_get_free_names_in_the_trash(stepped: Stepped) -> None:
    stepped.ask("mkdir", "/trash")
    stepped.send("s", "rm", "/f", False)
    stepped.send("s", "rm", "/closed/f", False)
    stepped.settle()
    stepped.ask("create", "/f", 1)
    stepped.tick(0.001)
    stepped.ask("rm", "/f", False)
    assert sum(path.startswith("/trash/f.") for path in stepped.tree()) == 3
