"""Kept stores of three replicas, the last of which has yet to apply commands that lack a row. Each must get its release's result.

To add stores: `python tests/compat/test_kept_missing_rows.py tests/compat/stores/COMMIT`, with the release first in `PYTHONPATH`.
"""

from __future__ import annotations

import shutil
import sys
import tempfile
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from bloompy import agg, rule, scratch, table
from bloompy.commands.serving.launchers import wait_for
from bloompy_paxos import Client, ReplicatedState, RequestRefused, replica_server
from tests.compat.kept_places import HOST, unpacked
from tests.paxos.backups.disasters import CALM

KIND = "missing-rows"
MEMBERS = [f"{HOST}:{port}" for port in (21571, 21572, 21573)]
CARTS = {"9698409": {"tea", "gold", "silver"}, "98e4c67": {"tea"}}
"""The items that each release has accepted. Only tea had a price."""

pytestmark = [pytest.mark.slow, pytest.mark.skipif(sys.platform != "linux", reason="only Linux answers at all of 127.0.0.0/8")]


class Shop(ReplicatedState, state=("cart", "price", "receipt")):
    cart = table("item: str", durable=True)
    price = table("item: str -> cents: int", durable=True)
    receipt = table("item: str -> cents: int", durable=True)
    offer = scratch("item -> cents")
    total = scratch("-> cents", default=0)

    @rule
    def shopping(self) -> None:
        self.offer <= self.price
        self.total <= ((agg.sum(self.price[c.item].cents),) for c in self.cart)
        for c in self.command:
            what, item = c.command
            if what == "price":
                self.price <+- (item, 3)
            else:
                self.cart <+ (item,)
            if what == "buy":
                self.receipt <+- (item, self.offer[item].cents)
        self.result <= ((q.request, self.total.cents) for q in self.query)


@pytest.mark.parametrize("release", CARTS)
def test_a_replica_applies_old_entries_as_their_release_did(release: str, tmp_path: Path) -> None:
    stores = sorted(unpacked(release, KIND, tmp_path).iterdir())
    with ExitStack() as stack:
        replicas = [stack.enter_context(replica_server(store, program=Shop, **CALM)) for store in stores]
        client = stack.enter_context(Client(MEMBERS, timeout_s=60))
        wait_for(lambda: all("all-required-rows" in replica.program.adoption.adopted for replica in replicas), "the adoption")
        wait_for(lambda: all({line.item for line in replica.program.cart} == CARTS[release] for replica in replicas), "equal carts")
        # A replica that catches up by a snapshot reports the view, but none may fail an entry.
        assert {letter.channel for replica in replicas for letter in replica.program.dead_letter} <= {"rule"}
        for item in sorted(CARTS[release]):
            client.command(("price", item))
        assert client.query(None) == 3 * len(CARTS[release])
        for what in ("add", "buy"):
            with pytest.raises(RequestRefused, match="MissingRow"):
                client.command((what, "soap"))


def make(target: Path) -> None:
    with tempfile.TemporaryDirectory() as directory:
        *others, last = (
            replica_server(Path(directory, str(number)), address, MEMBERS, program=Shop, **CALM) for number, address in enumerate(MEMBERS)
        )
        with others[0], others[1]:
            with last, Client(MEMBERS, timeout_s=60) as client:
                client.command(("price", "tea"))
                wait_for(lambda: last.program.price and not last.program.adoption.pending, "the last replica")
            with Client(MEMBERS[:2], timeout_s=60) as client:
                for command in (("buy", "tea"), ("add", "gold"), ("buy", "silver")):
                    with suppress(RequestRefused):
                        client.command(command)
        for recording in Path(directory).glob("*/*recording*"):
            shutil.rmtree(recording)
        target.mkdir(exist_ok=True)
        shutil.make_archive(str(target / KIND), "xztar", directory)


if __name__ == "__main__":
    make(Path(sys.argv[1]))
