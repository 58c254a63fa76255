"""The former name of `bloompy_fs.common.operation_dispatch`, which programs may still import."""

from bloompy_fs.common.operation_dispatch import ARGUMENTS, FROM, KEY, PREFIX, Operations, naming

__all__ = ["ARGUMENTS", "FROM", "KEY", "PREFIX", "Operations", "naming"]
