"""A subclass reads who may do what, and grants or forbids access at each place that checks permissions."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from itertools import count
from typing import Any

import pytest

from bloompy import row, rule
from bloompy.errors import InheritanceConflict, MisleadingRule
from bloompy.sim import Simulation
from bloompy_fs import NameNode
from bloompy_fs.extending import ANYONE, SOMETHING, SUPERUSER, read
from bloompy_fs.rules import pieces
from bloompy_fs.servers.programs import served_class
from docs.examples.acls import Acls
from tests.pooled_simulations import POOL

pytestmark = pytest.mark.slow

FSCK = ("fsck", "/", "/", "", 10)


class Office(Acls):
    to_describe = read(SOMETHING, needs=ANYONE)

    @rule
    def run_the_office(self):
        self.result <= (row(d, value=(f.owner, f.group, f.permission, u.user, u.groups, u.is_superuser))
                        for d in self.to_describe for f in self.file_rights(self.found[d.path].fid) for u in self.request_user(d))
        for c in self.access_check:
            if c.access == SUPERUSER and (c.user, c.path) in (("admin", "/"), ("steward", "/d")):
                self.granted_access <= row(c)
            if c.path.endswith("/raises"):
                self.granted_access <= row(c, reqid=c.reqid // 0)
            if c.path.endswith("/misspelled"):
                self.forbidden_access <= row(c, access="r")


class Desk:
    """Sends requests of any user to the rules of a NameNode, or of some replicas. Each user is in the group "staff"."""

    def __init__(self, sim: Simulation, program: type[NameNode], members: str, outdated: str = "") -> None:
        params = {"members": tuple(members)} if len(members) > 1 else {}
        nodes = [sim.add(served_class(program, replicated=bool(params)), name, **params) for name in members]
        for node in nodes if params else ():
            node.adoption.greeting.insert(*((name, () if name == outdated else node.program.log_features) for name in members))
        sim.run_until(lambda: any(len(node.leads) and len(node.superuser) for node in nodes))
        [self.leader] = [node for node in nodes if len(node.leads)]
        sim.run_until(lambda: bool(outdated) or not len(self.leader.unadopted_feature))
        self._sim = sim
        self._reqids = count(1)
        self._answers: dict[int, Any] = {}
        self.leader.response.on_insert(lambda response: self._answers.setdefault(response.reqid, response))

    def ask_all(self, user: str, *requests: tuple[Any, ...]) -> list[Any]:
        """Send requests (op, path, *args) in one tick, without retries, and return the responses."""
        numbered = {next(self._reqids): request for request in requests}
        sender = (self.leader.address, self.leader.address, f"s:{user}:staff" if user else "s")
        self.leader.request.insert(*((*sender, reqid, 0, op, path, tuple(args)) for reqid, (op, path, *args) in numbered.items()))
        self._sim.run_until(lambda: numbered.keys() <= self._answers.keys(), limit_s=10)
        return [self._answers[reqid] for reqid in numbered]

    def ask(self, user: str, *request: Any) -> Any:
        return self.ask_all(user, request)[0]

    def prepare(self, *requests: tuple[Any, ...]) -> None:
        assert [response.code for response in self.ask_all("", *requests)] == [""] * len(requests)


@pytest.fixture
def sim(monkeypatch: pytest.MonkeyPatch) -> Iterator[Simulation]:
    monkeypatch.setattr(pieces, "WALK_PIECE", 1)
    with closing(Simulation(trace=False, pool=POOL, dead_letters="allow")) as simulation:
        yield simulation


@pytest.fixture(params=["a", "abc"])
def desk(sim: Simulation, request: pytest.FixtureRequest) -> Desk:
    desk = Desk(sim, Office, request.param)
    desk.prepare(("chmod", "/", 0o777), *(("mkdir", path, 0o777) for path in ("/d", "/d/a", "/d/b", "/d/b/c")))
    desk.prepare(("create", "/d/b/c/open", 1, 0o666, 1024, True), ("create", "/d/a/f", 1, 0o666), ("create", "/d/a/g", 1, 0o666))
    return desk


@pytest.mark.parametrize(("asked", "path", "mode", "access"), [
    (("stat", "/d/a/f"), "/d", 0o776, "EXECUTE"),
    (("ls", "/d", "", 10), "/d", 0o773, "READ"),
    (("chunks", "/d/a/f", 0, 10), "/d/a/f", 0o662, "READ"),
    (("access", "/d/a/f", "rwx"), "/d/a/f", 0o666, "EXECUTE"),
    (("mkdir", "/d/new"), "/d", 0o775, "WRITE"),
    (("rename", "/d/a/f", "/d/b/c/f", False, False), "/d/b", 0o776, "EXECUTE"),
    (("concat", "/d/a/f", ("/d/a/g",)), "/d/a/g", 0o662, "READ"),
    (("summary", "/d"), "/d", 0o773, "READ"),
    (("summary", "/d"), "/d/b/c", 0o773, "READ"),
    (("rm", "/d/b", True), "/d/b/c", 0o775, "WRITE"),
    (("rm", "/d", True), "/d/b/c", 0o775, "WRITE"),
])
def test_each_check_asks_the_subclass(desk: Desk, asked: tuple[Any, ...], path: str, mode: int, access: str) -> None:
    desk.prepare(("chmod", path, mode))
    assert desk.ask("ann", *asked).code == "EACCES"
    desk.prepare(("chmod", path, 0o777), ("set_acl", path, "@staff", access), ("set_acl", path, "bob", access, False))
    assert desk.ask("bob", *asked).code == "EACCES"
    desk.prepare(("chmod", path, mode))
    assert desk.ask("ann", *asked).code == ""
    assert not len(desk.leader.dead_letter)


def test_a_denied_summary_leaves_no_walk(desk: Desk, sim: Simulation) -> None:
    desk.prepare(("chmod", "/", 0o700))
    assert desk.ask("ann", "summary", "/d").code == "EACCES"
    sim.run(for_s=0.1)
    assert (len(desk.leader.summary_walk), len(desk.leader.walk_frontier)) == (0, 0)


def test_fsck_shows_what_the_user_may_list(desk: Desk) -> None:
    desk.prepare(("chmod", "/d/b", 0o711), ("set_acl", "/d", "bob", "READ", False))
    assert not desk.ask("ann", *FSCK).result
    desk.prepare(("set_acl", "/d/b", "@staff", "READ"))
    assert [len(desk.ask(user, *FSCK).result) for user in ("ann", "bob", "")] == [1, 0, 1]


def test_the_owner_delegates(desk: Desk) -> None:
    requests = ("chmod", "/d/a/f", 0o600), ("chown", "/d/a/f", "bob", ""), ("rm", "/d/a/f", False)
    desk.prepare(("chmod", "/d/a", 0o1777), ("set_acl", "/d/a/f", "ann", "OWNER"))
    assert [response.code for response in desk.ask_all("bob", *requests)] == ["EPERM", "EPERM", "EACCES"]
    assert [response.code for response in desk.ask_all("ann", *requests)] == ["", "EPERM", ""]


def test_the_superuser_delegates(desk: Desk) -> None:
    desk.prepare(("chown", "/d", "steward", ""))
    assert desk.ask("steward", "chown", "/d", "bob", "others").code == ""
    assert [desk.ask(user, "quota", "/d", 100, 100).code for user in ("ann", "steward")] == ["EACCES", ""]
    assert desk.ask("steward", "quota", "/missing", 100, 100).code == "EACCES"
    assert "Superuser privilege is required" in desk.ask("steward", "safemode", "/d", "enter").result[0]
    assert desk.ask("admin", "disown", "/").code == "EACCES"
    assert desk.ask("admin", "safemode", "/", "enter").code == ""


def test_no_delegated_write_reaches_a_replica_that_would_not_check_it(sim: Simulation) -> None:
    desk = Desk(sim, Office, "abc", outdated="c")
    assert desk.ask("admin", "safemode", "/", "enter").code == "EACCES"
    sim.run(for_s=0.1)
    assert not len(desk.leader.answered)  # Each write in the log gets a row there.


def test_a_grant_by_the_local_clock_is_refused() -> None:
    with pytest.raises(MisleadingRule, match="self.now"):

        class OfficeHours(NameNode):
            @rule
            def open_by_day(self):
                self.granted_access <= (row(c) for c in self.access_check if self.now % 86_400 > 28_800)


def test_rules_read_rights_and_users(desk: Desk) -> None:
    desk.ask("ann", "mkdir", "/ann")
    assert desk.ask("", "describe", "/ann").result == (("ann", "supergroup", 0o755, "superuser", (), True),)
    assert desk.ask("bob", "describe", "/").result == (("superuser", "supergroup", 0o777, "bob", ("staff",), False),)


@pytest.mark.parametrize(("name", "words"), [("raises", "ZeroDivisionError"), ("misspelled", "forbidden_access has the access 'r'")])
def test_a_mistake_fails_only_its_request_even_in_a_later_tick(desk: Desk, name: str, words: str) -> None:
    desk.prepare(("rename", "/d/b/c", f"/d/b/{name}", False, False), *(("mkdir", path) for path in ("/e", "/e/a", "/e/b", "/e/c")))
    failing = ("stat", f"/d/b/{name}/open"), ("summary", "/d"), FSCK, ("rm", "/d", True)
    *failed, summary, mkdir = desk.ask_all("ann", *failing, ("summary", "/e"), ("mkdir", "/new"))
    assert all(response.code and words in response.result[0] for response in failed), failed
    assert (summary.result[0], mkdir.code) == (4, "")
    assert len(desk.ask("", *FSCK).result) == 1


def test_a_subclass_cannot_hide_a_collection_of_the_grants() -> None:
    with pytest.raises(InheritanceConflict, match=r"request_user would hide the scratch Grants\.request_user"):

        class Hiding(NameNode):
            def request_user(self, request):
                return request.user.upper()


def test_the_plain_class_has_no_rule_for_grants() -> None:
    assert not [rule.head for rule in NameNode.program_ir.rules if rule.span.file.endswith("grants.py")]
