"""The errors of replicated programs."""

from bloompy.errors import BloomError, RuleError


class NotReplicable(RuleError):
    """A rule calls a function that reads the clock, a file or random numbers, so it gives other rows when it runs again.

    The views of followers, `why` and the simulator all run rules again.
    Use `self.now` and `self.rand`. Read files in your own code, and insert the rows.

    Example:
        import time

        from bloompy_paxos import replicated

        def stamp():
            return time.time()

        class Visits(Bloom):
            visit = interface.input("who")
            seen = table("who, time")

            @rule
            def note(self):
                self.seen <= ((v.who, stamp()) for v in self.visit)

        replicated(Visits)
    """

    code = "BLM615"


class ReplicaDiverged(BloomError):
    """A replica has computed other rows than its leader from the log of an earlier release. It stops, and the message names the tables.

    Such a log has input, which the first start runs once more. A function of the rules has changed since, or is not deterministic.
    If the leader's rows are right, replace this replica. Otherwise, give its store to `bloompy group restore --unsealed`.
    """

    code = "BLM616"


class GroupUnavailable(BloomError):
    """A command got no answer from a group, or the group did not do in time what the command asked.

    `bloompy group status` shows which members run. A partition needs a majority of its members.
    """

    code = "BLM617"
