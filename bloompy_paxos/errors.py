"""The errors of a replicated state machine and of its clients."""

from __future__ import annotations

from bloompy.errors import BloomError, StoreError


class NoAnswer(BloomError, TimeoutError):
    """No replica answered in time. A write may or may not have been applied.

    Check with `bloompy group status` that a majority of the replicas is running, then try again. If a write must not happen twice, first
    read the data to see whether the write was applied.
    """

    code = "BLM601"


class RequestRefused(BloomError):
    """The replicas rejected a request.

    The message names the reason, and the hint says what to do.

    Attributes:
        reason: the name of the error in the reply, or the text with which your program has rejected the request.
    """

    code = "BLM602"

    def __init__(self, reason: str, request: str) -> None:
        self.reason = reason
        message, hint = _REASONS.get(reason, (reason, None))
        super().__init__(f"{request}: {message}", hint=hint)


class WrongMember(BloomError):
    """The group cannot add or remove the member at this address.

    `bloompy group status` shows the members. To add a replica, first start it with `bloompy paxos serve --join`.
    """

    code = "BLM605"


class LostStore(StoreError):
    """The store of a replica is missing, or is not the one with which it has voted. A replica that forgot its votes must not vote again.

    If its disk is not mounted, mount it. If the store is lost, remove the replica with `bloompy group remove`. Then start an empty one
    with `--join`, and add it with `bloompy group add`. If most replicas have lost their stores, restore a new group from a survivor.
    """

    code = "BLM606"


def replacing(address: str) -> str:
    """Return the instructions for replacing the replica at this address, for hints in error messages."""
    return (
        f"replace the replica: run `bloompy group remove {address} --group ADDRESS`, start a new one with --join and a new store, "
        "and add it by `bloompy group add`; if most replicas are lost, restore a new group from a survivor"
    )


class CommandNotSendable(BloomError, ValueError):
    """A command does not fit into a message, for example because it is nested too deeply. The client did not send it.

    Flatten the value, or split it.
    """

    code = "BLM604"


class WrongSecret(BloomError):
    """The client and the replicas have different secrets.

    Pass the group's secret with `--secret-file` or `BLOOMPY_SECRET`. In Python, pass `secret=…`.
    """

    code = "BLM607"


class ReplicasDiffer(BloomError):
    """Two replicas of a group have different rows after the same log entry. The message names the replicas and the tables.

    A simulation fails. Real replicas report it in their logs and health checks, and one that differs from a majority stops.

    Give all members the same class and params. Rules that fill the state must depend only on the log and the replicated tables.
    A restart does not repair the rows. So then remove each real replica that differs, and add a new one with an empty store.

    Example:
        from bloompy_paxos import ReplicatedState, SimulatedGroup

        counter = []

        def next_number():  # keeps state outside the tables, which is a mistake
            counter.append(1)
            return len(counter)

        class Visits(ReplicatedState, state=("visit",)):
            visit = table("name -> number: int", durable=True)

            @rule
            def note(self):
                self.visit <+- ((c.command, next_number()) for c in self.command)

        group = SimulatedGroup(Visits)
        group.ask("ann", "write", "home")
        group.sim.run(for_s=1)
    """

    code = "BLM619"


_REASONS: dict[str, tuple[str, str | None]] = {
    "EINVAL": (
        "the replicas do not know this request, or do not accept its arguments",
        "check that all run the right --program, and that its `fits` accepts the request",
    ),
    "E2BIG": ("it is larger than command_bytes allows", "split it, or store large values elsewhere and only their names here"),
    "EAGAIN": (
        "the membership change did not start: the new replica has not caught up, or a majority of the new members is not running",
        "check with `bloompy group status` that they run, with the same `window`, then try again",
    ),
    "EDOM": (
        "the members can change only if the log's write_quorum is a majority, both before and after the change",
        "make a backup, and restore it as a new group with the members that you want",
    ),
    "EMSGSIZE": (
        "it has taken effect, but its reply is too large for a frame",
        "use smaller keys and values; the log of the replica has the size of the reply",
    ),
    "ENOSPC": (
        "the disk of the leader is full, and no replica with room can take over",
        "free some space on the disks of the replicas, or delete data; a write that the client had to resend may still take effect",
    ),
    "ENOSYS": ("the log of this group cannot add or remove members; only MultiPaxos can", None),
    "ENOTSUP": (
        "it needs a feature that the group does not use yet, because a member has an earlier version, lacks a class, or is down",
        "upgrade and start all members; `bloompy group status --json` shows the features of each",
    ),
    "ESTALE": (
        "the replicas have forgotten this client or the answer to it; it has probably taken effect, so they do not apply it again",
        "read the data before you repeat it; check the clock of the leader, and that session_retention_s is above the client's timeout_s",
    ),
}
"""The message and the hint of `RequestRefused`, by the error code in the reply."""
