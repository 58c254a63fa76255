"""The errors of backups, restores and exports."""

from __future__ import annotations

from bloompy.errors import BloomError


class BadBackup(BloomError):
    """The file is damaged or truncated, is not a backup, or is a backup that this command cannot read.

    Copy the file again, in binary mode, or use another backup. If a newer version of bloompy wrote the file, restore it with that version.
    """

    code = "BLM610"


class BackupFailed(BloomError):
    """The command could not get the whole state of the group, and wrote no file.

    Check with `bloompy group status` that a majority of the members is running.
    If the majority is permanently lost, use `--from` with the data of a surviving member.
    """

    code = "BLM611"


class WrongRestore(BloomError):
    """The restore was rejected, and nothing has changed.

    Either the target already has data, or the token does not match the source or the members.

    Restore into a new location. Give all members the same source, the same `--members`, and the token that the first restore printed.
    """

    code = "BLM612"


class BadExport(BloomError):
    """A line of the file is not a key with its value. The command has stored nothing.

    Correct the line. Each line must be a JSON object such as `{"key": "x", "value": 1}`.
    """

    code = "BLM613"
