"""Type aliases for the options `durable=` and `was=`, which tables and lattices accept.

`bloompy.language.collection_options.durability` checks their values.
"""

from __future__ import annotations

from typing import Literal

type Durability = bool | Literal["delayed"]
"""The values of `durable=`: False, True, or "delayed" if a tick need not wait for the disk."""

type Was = str | tuple[str, ...]
"""The values of `was=`: a former name of the collection, or a tuple of former names, newest first."""
