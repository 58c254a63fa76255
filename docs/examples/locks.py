"""Locks that callers wait for. Each is a lease of 30 s, and comes with a fencing token."""

from bloompy import Bloom, operation, rule, table


class NotHeld(Exception):
    """The lease has expired, or the token is wrong."""


class Locks(Bloom):
    # This owner holds the lock.
    held = table("lock: str -> owner: str, token: int", durable=True, ttl_s=30, public=True)
    # The last token of the lock.
    issued = table("lock: str -> token: int", durable=True, default=0)

    @operation(waits=True)
    def acquire(self, lock: str, owner: str) -> int:
        """Wait for a lock, and return its fencing token."""

    @operation
    def release(self, lock: str, token: int) -> None:
        if not self.held(lock=lock, token=token):
            raise NotHeld(f"{lock} is not held with token {token}")
        self.held <- (lock,)

    @rule
    def grant(self):
        for w in self.acquire.waiting:
            if w.lock not in self.held and w == min(self.acquire.waiting(lock=w.lock)):
                token = max(self.issued[w.lock].token + 1, int(self.now * 1e6))
                self.issued <+- (w.lock, token)
                self.held <+ (w.lock, w.owner, token)
                self.acquire.reply <~ (w.call, token)
