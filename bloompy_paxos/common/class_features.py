"""Names the user's classes in a program as features, which a group adopts through its log (`rules/wings/adoption.py`)."""

from collections.abc import Iterable

from bloompy import Bloom
from bloompy.base.user_code.ownership import Owner, owner_of

CLASS = "class:"
"""A feature that stands for a class of the user's has this prefix, followed by the name of the class."""
VERDICTS = "verdicts"
"""The feature with which a log entry can fail (`rules/wings/verdicts.py`). Only replicas of a user's class announce it."""
REQUIRED_ROWS = "required-rows"
"""The feature with which a request can raise `MissingRow` for a table. Only replicas of a class that has such a statement announce it."""
ALL_REQUIRED_ROWS = "all-required-rows"
"""The same for all other lookups that require their rows."""
FAILURE_FEATURES = (VERDICTS, REQUIRED_ROWS, ALL_REQUIRED_ROWS)
"""The features that only make entries of a user's class fail. Our own classes understand them without announcing them."""
EXACT_PUTS = "exact-puts"
"""The feature with which an `ExtensibleStore` rejects a put that would leave an equal value of another type, as 0 for False."""


def class_feature(cls: type) -> str:
    """Return the feature that stands for a class. It leaves out the module, whose name depends on how a server loads the file."""
    return CLASS + cls.__name__


def users_classes(cls: type) -> list[type]:
    """Return the user's classes in the MRO. A class that only joins several bases does not count, so its name may change."""
    classes = (base for base in cls.__mro__ if issubclass(base, Bloom) and owner_of(base) is not Owner.BLOOMPY)
    return [base for base in classes if "__generated__" not in vars(base) and not _only_joins(base)]


def _only_joins(cls: type) -> bool:
    members = [name for name in vars(cls) if not name.startswith("_") and not hasattr(Bloom, name)]
    return not members and len(cls.__bases__) > 1 and all(issubclass(base, Bloom) for base in cls.__bases__)


def missing_classes(adopted_features: Iterable[str], cls: type) -> list[str]:
    """Return the names of the classes that a group has adopted, but from which `cls` does not inherit."""
    missing = set(adopted_features) - {*map(class_feature, users_classes(cls))}
    return sorted(feature.removeprefix(CLASS) for feature in missing if feature.startswith(CLASS))
