"""Records in the log the values of the user's params on which the replicated state depends.

A replica that applied an entry with another value would silently get other rows. Comparing the running members isn't enough, because a
replica also applies old entries, after a restart or when it catches up. So each such param is a feature (`rules/wings/adoption.py`) whose
name includes a hash of the value. The group adopts it once all members have that value, and no replica can continue with another one.

Greetings have no room for these features. `MemberSettings` infers them from the checksums of a peer's params.
"""

from collections.abc import Iterable

PARAM = "param:"
"""Such a feature is this prefix, the name of the param, "=", and the hash."""
RECORDED_VALUES_HINT = (
    "start it with the value that the group has used so far; to change the value, add a subclass with a new param, "
    "or restore a backup with --retire and the name of the param"
)


def param_feature(name: str, value_hash: int) -> str:
    """Return the feature that stands for a param with a value."""
    return f"{PARAM}{name}={value_hash:x}"


def param_name(feature: str) -> str:
    """Return the name of the param that a feature stands for."""
    [name] = _hashes_in([feature])
    return name


def changed_params(adopted: Iterable[str], features: Iterable[str]) -> list[str]:
    """Return the params for which a replica with these `features` has other values than its group has `adopted`.

    A param that the replica's state doesn't depend on can't conflict, so a later version of the class may remove it.
    """
    own = _hashes_in(features)
    return sorted(name for name, value_hash in _hashes_in(adopted).items() if own.get(name, value_hash) != value_hash)


def changed_params_text(names: Iterable[str]) -> str:
    """Return the message for a replica with other values for these params."""
    return f"this replica has another value for {', '.join(names)} than its group has recorded, so its state would differ"


def _hashes_in(features: Iterable[str]) -> dict[str, str]:
    parts = (feature.removeprefix(PARAM).rpartition("=") for feature in features if feature.startswith(PARAM))
    return {name: value_hash for name, _, value_hash in parts}
