"""A TaskTracker's part in listing the input of a job that has waited for others. `extensible/late_inputs.py` has the JobTracker's part."""

from __future__ import annotations

from bloompy import channel, interface, row, rule
from bloompy_mr.jobs.listing_orders import LISTING, LISTING_ORDER, LISTING_REPLY
from bloompy_mr.rules.reused_numbers import ReusedNumberSlots


class ListingSlots(ReusedNumberSlots):
    """The program that a TaskTracker runs."""

    # The TaskTracker must list the input that the signed settings describe.
    input_listing_order = channel(LISTING_ORDER)
    # The splits of that input with their hosts, or else the error.
    input_listing_reply = channel(LISTING_REPLY)
    # Input: the order with this number has been carried out.
    listed_input = interface.input(LISTING)

    @rule
    def input_listings(self) -> None:
        # If the reply gets lost, the JobTracker sends another order.
        self.input_listing_reply <~ (row(x, jobtracker=self.jobtracker, tracker=self.me) for x in self.listed_input)
