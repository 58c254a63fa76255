"""The services that the tests of reports, pages and models look at."""

import re

import pytest

from bloompy import Bloom, agg, operation, rule, scratch, table
from bloompy.testing.fault_search.running import REPORT

OURS = re.compile(r"bloompy\.(response|call_r|wait|watch)|\.call\d|\.asked|\.caught|call_(to|no|caller)|serve_|CallRecords|Watches|\bb'\\")
"""Matches what only bloompy's own rules and collections would put into a text."""


class NotHeld(Exception):
    pass


class Office(Bloom):
    sold = table("show: str, seat: int -> owner: str", durable=True, public=True)

    @operation
    def book(self, show: str, seat: int, buyer: str) -> str:
        if (show, seat) in self.sold:
            return self.sold[show, seat].owner
        self.sold <+ (show, seat, buyer)
        return buyer


class ForgetfulOffice(Bloom):
    sold = table("seat: int -> owner: str")

    @operation
    def book(self, seat: int, buyer: str) -> str:
        if seat in self.sold:
            return self.sold[seat].owner
        self.sold <+ (seat, buyer)
        return buyer

    @operation
    def share(self, parts: int) -> int:
        return 6 // parts


class Locks(Bloom):
    held = table("lock: str -> owner: str", durable=True, public=True)
    first = scratch("lock -> call, owner")

    @operation(waits=True)
    def acquire(self, lock: str, owner: str) -> str:
        """Wait for a lock."""

    @operation
    def release(self, lock: str, owner: str) -> None:
        if not self.held(lock=lock, owner=owner):
            raise NotHeld(lock)
        self.held <- (lock,)

    @rule
    def grant(self):
        self.first <= ((w.lock, agg.min(w.call), agg.argmin(w.owner, w.call)) for w in self.acquire.waiting)
        for f in self.first:
            if f.lock not in self.held:
                self.held <+ (f.lock, f.owner)
                self.acquire.reply <~ (f.call, f.owner)


class Owners(Locks):
    owners = scratch("owner: str", public=True)

    @rule
    def list_owners(self):
        self.owners <= ((h.owner,) for h in self.held)


SECRET = "hunter2-s3cr3t"


def checked(user):
    if not user:
        raise ValueError(f"nobody may use {SECRET}")
    return user


class PickyLocks(Locks):
    @operation
    def label(self, user: str) -> str:
        self.held <+ ("label", checked(user))
        return user


def report_of(test):
    """Run a decorated test that fails, and return its error and its report."""
    with pytest.raises(Exception) as error:  # noqa: PT011  # Each search has its own errors, and the caller checks the text.
        test()
    return f"{error.value}\n{getattr(error.value, REPORT)}"
