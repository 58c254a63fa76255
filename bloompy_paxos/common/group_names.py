"""The name of a group that was restored from a backup. The table `log.founded` holds it, in place of a founding time."""

_RESTORED = 2**52
"""The boundary between moved and restored groups in `log.founded`.

Normally `log.founded` is the time of a group's first command. A moved group has a value from -1 to -2**52, and a restored group
has a lower value that encodes its name.
"""


def founded_at_restore(name: str) -> float:
    """Return the `log.founded` of the restored group with this name."""
    return -float(_RESTORED + 1 + int(name, 16))


def group_name(founded: float) -> str:
    """Return the name that a group uses in the handshake, given its `log.founded`. The name is "" unless the group was restored."""
    return f"{int(-founded) - _RESTORED - 1:012x}" if founded < -_RESTORED else ""
