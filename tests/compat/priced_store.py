"""A store whose state depends on its params. The previous release runs it, too."""
# ruff: noqa: B015

import re
from decimal import Decimal
from enum import Enum
from pathlib import PurePosixPath

from bloompy import param, rule, table
from bloompy_paxos import ExtensibleStore

VALUES = (None, 1.5, "é", b"x", [1], {"a": {2}}, Decimal("2.5"), re.compile("a"), PurePosixPath("/a"), range(2), Enum("Size", "S").S, min)
"""A value of each kind. Their hashes are in kept stores, so they must never change."""


class Priced(ExtensibleStore, state=("price",)):
    cents = param(1)
    extras = param(())
    price = table("request: int -> cents: int", durable=True)

    @rule
    def pricing(self):
        self.price <+ ((c.request, self.cents + len(self.extras)) for c in self.changed)
