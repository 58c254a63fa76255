"""Checks that the states of partitions agree on their transactions, and prepares them for a restore.

The coordinator's state says which transactions are decided. The restored partitions finish those that are under way, by their own rules.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from bloompy_fs.common.internal_proposals import RETURNED, TRANSACTIONS
from bloompy_fs.common.two_phase_messages import DECIDE, PREPARE, STEPS, unpacked
from bloompy_fs.placement import COORDINATOR, home_of
from bloompy_fs.servers.restored_state import cluster_of, number_in
from bloompy_paxos.backups.snapshot_data_types import Tables


class PartitionState:
    """What the tables of one partition say about transactions. A step that is decided in the log, but still waits, counts as taken.

    Attributes:
        tables: all rows.
        shares: the (op, path) of each share that the partition has prepared, and not yet carried out.
        decisions: (commit, cargo) for each decision that the partition has not yet applied, or that it still announces.
        applied: the transactions whose decision it has applied, and not yet forgotten.
        horizon: it has forgotten all transactions before this one.
    """

    def __init__(self, tables: Tables) -> None:
        self.tables = tables
        self.horizon = number_in(tables, "horizon")
        answered = (reqid for session, reqid, *_ in tables.get("answered", ()) if session == TRANSACTIONS)
        self.applied = {reqid // STEPS for reqid in answered if reqid % STEPS == DECIDE}
        self.shares = {tx: (op, path) for tx, _, op, path, _ in tables.get("prepared", ())}
        self.decisions = {tx: (commit, cargo) for tx, commit, _, cargo in tables.get("decision", ())}
        for _, session, reqid, _, op, path, args, _ in sorted(tables.get("waiting", ())):
            tx, step = divmod(reqid, STEPS)
            if session != TRANSACTIONS or self.has_finished(tx):
                continue
            if step == PREPARE:
                self.shares.setdefault(tx, (op, path))
            elif step == DECIDE:
                commit, _, cargo, _ = args
                self.decisions.setdefault(tx, (commit, cargo))

    def has_finished(self, tx: int) -> bool:
        """Return whether the partition has applied the decision of a transaction in which it takes part."""
        return tx in self.applied or tx < self.horizon


class Cut:
    """The states of all partitions, in the order of their numbers."""

    def __init__(self, partitions: Sequence[Tables]) -> None:
        self.states = [PartitionState(tables) for tables in partitions]
        self.coordinator = self.states[COORDINATOR]
        tables = partitions[COORDINATOR]
        # A transaction has the id of the log entry that begins it, and any entry that waits may still begin one.
        self.next_tx = (number_in(tables, "reached") + 1) * len(partitions)
        self._undecided = {tx for tx, *_ in tables.get("transaction", ()) if tx not in self.coordinator.decisions}
        self._undecided |= {index * len(partitions) for index, *_ in tables.get("waiting", ())}

    def is_undecided(self, tx: int) -> bool:
        """Return whether the coordinator has not decided a transaction, or has not even begun it."""
        return tx in self._undecided or tx >= self.next_tx

    def flaw(self) -> str:
        """Return why the states do not fit together, or "". This check is complete if no state is older than the coordinator's."""
        for number, state in enumerate(self.states):
            if not cluster_of(state.tables):
                return f"partition {number} does not know its file system yet"
            if cluster_of(state.tables) != cluster_of(self.coordinator.tables):
                return f"partition {number} belongs to another file system than partition 0"
            # A participant keeps its answer to a decision until its horizon passes that transaction. So each decision leaves a trace.
            has_forgotten_more = state.horizon > min(self._undecided, default=self.next_tx)
            if number != COORDINATOR and (has_forgotten_more or any(map(self.is_undecided, (*state.applied, *state.decisions)))):
                return f"partition {number} contains a move or a directory change that is missing from partition 0"
        return ""

    def committed_shares(self, state: PartitionState) -> dict[int, tuple[Any, ...]]:
        """Return the committed transactions whose share a partition has yet to carry out, each with its cargo or ()."""
        decisions = state.decisions | self.coordinator.decisions
        return {tx: cargo for tx, (commit, cargo) in decisions.items() if commit and tx in state.shares}

    def files_of(self, state: PartitionState) -> dict[int, list[tuple[int, int]]]:
        """Return the ids of the files that a partition has when the committed moves are over, with (chunk, length) for their chunks."""
        files: dict[int, list[tuple[int, int]]] = {fid: [] for _, _, fid, is_dir, *_ in state.tables.get("inode", ()) if not is_dir}
        for fid, _, chunk, length in state.tables.get("fchunk", ()):
            if fid in files:  # The chunks of a long file outlast its inode for a moment.
                files[fid].append((chunk, length))
        for tx, cargo in sorted(self.committed_shares(state).items()):
            if cargo:
                fid, _, _, chunks, _ = unpacked(cargo)
                op, _ = state.shares[tx]
                if op == "take":
                    files[fid] = [(chunk, length) for _, chunk, length in chunks]
                else:
                    files.pop(fid, None)
        return files

    def name_count(self) -> int:
        """Return the number of files and directories."""
        directories = [fid for _, _, fid, is_dir, *_ in self.coordinator.tables.get("inode", ()) if is_dir]
        return len(directories) + len({fid for state in self.states for fid in self.files_of(state)})

    def borrowed_from(self, home: int) -> dict[int, int]:
        """Return the chunks of a partition that others have, with their lengths. A chunk that is being given back has the length 0."""
        lengths: dict[int, int] = {}
        for number, state in enumerate(self.states):
            if number != home:
                lengths |= {chunk: 0 for (chunk,) in state.tables.get("returning", ())}
                lengths.update(chunk for chunks in self.files_of(state).values() for chunk in chunks)
        return {chunk: length for chunk, length in lengths.items() if home_of(chunk, len(self.states)) == home}

    def restorable_tables(self, number: int) -> Tables:
        """Return the tables of a partition without the effects of messages that others sent after their own images."""
        state = self.states[number]

        def is_later_step(session: str, reqid: int) -> bool:
            return session == TRANSACTIONS and reqid // STEPS >= self.next_tx

        # A chunk may have come back after the borrower's image, in which a file still has it. So the borrowers say what is lent.
        # A chunk on its way home stays lent until its file arrives.
        coming_home = {chunk for chunks in self.files_of(state).values() for chunk, _ in chunks}
        lent = self.borrowed_from(number).keys() | {chunk for (chunk,) in state.tables.get("lent", ()) if chunk in coming_home}
        return {
            **state.tables,
            "lent": [(chunk,) for chunk in sorted(lent)],
            # The restored coordinator would never decide a transaction that it has not begun, so its locks would stay for good.
            "prepared": [(tx, *rest) for tx, *rest in state.tables.get("prepared", ()) if tx < self.next_tx],
            "answered": [
                (session, reqid, *rest) for session, reqid, *rest in state.tables.get("answered", ()) if not is_later_step(session, reqid)
            ],
            "waiting": [
                (index, session, reqid, *rest)
                for index, session, reqid, *rest in state.tables.get("waiting", ())
                if session != RETURNED and not is_later_step(session, reqid)
            ],
        }
