"""Recovers the state of a group from the store of a single member.

A member makes its votes durable before it sends them. It learns later that an entry is decided, and writes the decision to disk even later.
So its store usually has votes for the last acknowledged writes, but no decisions for them. The recovered state therefore also includes
entries that the member has only voted for.

That is safe even if the group never decided such an entry. Each command in the entry was requested by a client, which then got no answer.
A client must expect that an unanswered request may still take effect.

The state ends before the first gap in the member's log, because later commands may depend on the missing ones.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from bloompy.errors import UsageError
from bloompy.program import Bloom
from bloompy_paxos.backups.errors import BackupFailed
from bloompy_paxos.backups.log_replay import Entry, replayed, with_snapshot_installed
from bloompy_paxos.backups.snapshot_data_types import Backup, BackupOrigin, Tables, last_change_s
from bloompy_paxos.common.param_features import changed_params, param_name
from bloompy_paxos.common.program_checks import adopted_in
from bloompy_paxos.quorums import both
from bloompy_paxos.servers.member_settings import MemberSettings


def check_params(program: type[Any], tables: Tables, source: str, parameters: Mapping[str, Any], *, trusts_defaults: bool) -> None:
    """Raise UsageError unless the params on which the state depends are known to have the values with which the member ran.

    Args:
        trusts_defaults: whether we know that the member had the default of each param that `parameters` lacks. This matters only
            if its group hasn't recorded the value yet.
    """
    features = MemberSettings(program(**parameters)).param_features
    recorded = set(adopted_in(tables))
    names = changed_params(recorded, features)
    if not (names or trusts_defaults):
        unrecorded = (param_name(feature) for feature in features if feature not in recorded)
        names = [name for name in unrecorded if name not in parameters]
    if names:
        message = f"the log in {source} means what it does only with its replica's values for {', '.join(names)}"
        raise UsageError(message, hint=f"give those values: {' '.join(f'--set {name}=VALUE' for name in names)}")


def survivor_backup(program: type[Bloom], tables: Tables, system: str, source: str, parameters: Mapping[str, Any] | None = None) -> Backup:
    """Return the latest state that can be recovered from the store of one member.

    Args:
        program: the program that the member runs.
        tables: all durable tables of the member.
        system, source: the kind of system, such as "key-value store", and the path of the member's data. The backup records both.
        parameters: the params with which the member ran the program.

    Raises:
        BackupFailed: if the member has never received the state of a group.
    """
    if tables.get("log.patched_snapshot"):
        tables = with_snapshot_installed(program, tables, parameters)
    if tables.get("log.patch_progress"):
        message = f"{source} has only a part of a snapshot, because its rules have failed on the rest"
        raise BackupFailed(message, hint="use the data of another member, or a backup")
    if not tables["log.applied"] or not tables["log.config"]:
        raise BackupFailed(f"{source} has not received the state of any group", hint="use the data of another member, or a backup")
    [(applied, index)] = tables["log.applied"]
    [(members, coming, _)] = tables["log.config"]
    decided: dict[int, Entry] = {row[0]: row[1] for row in tables["log.decided"]}
    voted_or_decided: dict[int, Entry] = {slot: value for slot, _, value in tables["log.vote"]} | decided
    last = _last_contiguous_slot(applied, voted_or_decided)
    entries = [voted_or_decided[slot] for slot in range(applied + 1, last + 1)]
    undecided = entries[_last_contiguous_slot(applied, decided) - applied :]
    state = replayed(program, tables, entries, parameters, len(undecided))
    origin = BackupOrigin(
        system,
        source,
        both(members, coming),
        slot=last,
        index=index + sum(count for _, _, count, _ in entries),
        changed_s=max([last_change_s(state), *(value[0] for slot, value in voted_or_decided.items() if slot <= last)]),
        undecided=len(undecided),
        undecided_commands=sum(count for _, _, count, _ in undecided),
        dropped=sum(slot > last for slot in voted_or_decided),
    )
    return Backup(origin, state)


def _last_contiguous_slot(slot: int, entries: dict[int, Entry]) -> int:
    """Count up from `slot`, and return the last slot before the first gap in `entries`.

    Return `slot` itself if the next entry is missing.
    """
    while slot + 1 in entries:
        slot += 1
    return slot
