"""Changes of members by what replicas say of themselves."""

from __future__ import annotations

import pytest

from bloompy_paxos.clients.member_changes import MemberChange
from bloompy_paxos.errors import WrongMember
from bloompy_paxos.status import Status


def replica(address: str, role: str) -> Status:
    return Status(address, role, members=("a:1", "b:1", "c:1"))


@pytest.mark.anyio
async def test_who_is_no_member_is_not_removed_during_an_election_either() -> None:
    looks = [[replica("a:1", "candidate")], [replica("a:1", "candidate")], [replica("a:1", "leader")]]

    async def look(_: str) -> list[Status]:
        return looks.pop(0)

    async def ask(kind: str, address: str) -> None:
        pytest.fail("nothing is to be decided")

    with pytest.raises(WrongMember, match="d:1 is not a member"):
        await MemberChange(look, ask, timeout_s=10.0).remove("d:1")
