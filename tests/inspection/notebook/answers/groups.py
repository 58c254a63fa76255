"""Solutions and typical wrong answers for the exercises of 07_groups.ipynb."""

from __future__ import annotations

from tests.inspection.notebook.answers.answer import Answer

ANSWERS = {
    "check_counts": Answer(
        solution="""
from exercises.groups import check_counts


class Counting(Office):
    bought = scratch("show, owner -> seats: int")

    @rule
    def count(self):
        self.bought <= (row(s, seats=agg.count()) for s in self.sold)


check_counts(Counting)
""",
        wrong="""
from exercises.groups import check_counts


class Counting(Office):
    bought = scratch("show, seat, owner -> seats: int")

    @rule
    def count(self):
        self.bought <= (row(s, seats=agg.count()) for s in self.sold)


check_counts(Counting)
""",
        reported="Ann has two seats",
    ),
    "check_cancelling": Answer(
        solution="""
from exercises.groups import check_cancelling


class Cancelling(Office):
    @operation
    def cancel(self, show: str, seat: int, buyer: str) -> bool:
        if self.sold(show=show, seat=seat, owner=buyer):
            self.sold <- (show, seat)
            return True
        return False


check_cancelling(Cancelling)
""",
        wrong="""
from exercises.groups import check_cancelling


class Cancelling(Office):
    @operation
    def cancel(self, show: str, seat: int, buyer: str) -> bool:
        if (show, seat) in self.sold:
            self.sold <- (show, seat)
            return True
        return False


check_cancelling(Cancelling)
""",
        reported="Bob cancels Ann's seat",
    ),
}
