"""User ids, groups and the modes of files. Windows has none of these: there, a file gets the access rights of its directory."""

from __future__ import annotations

import os
from contextlib import suppress

from bloompy.base.os_compat import IS_WINDOWS


def user_id() -> int | None:
    """Return the effective user id of this process, or None if the system has no such ids."""
    return os.geteuid() if hasattr(os, "geteuid") else None


def local_groups(user: str) -> tuple[str, ...]:
    """Return the groups of a user on this machine. An unknown user has no groups."""
    groups = []
    with suppress(ImportError, KeyError):
        import grp
        import pwd

        for gid in os.getgrouplist(user, pwd.getpwnam(user).pw_gid):
            with suppress(KeyError):
                groups.append(grp.getgrgid(gid).gr_name)
    return tuple(groups)


def is_open_to_others(status: os.stat_result) -> bool:
    """Return whether the mode of a file gives other users any access."""
    return not IS_WINDOWS and bool(status.st_mode & 0o077)


def copy_access_rights(status: os.stat_result, file: int) -> None:
    """Give an open file the mode of another file. The superuser also gives it that file's owner."""
    if not IS_WINDOWS:
        os.fchmod(file, status.st_mode & 0o777)
    if user_id() == 0:
        os.fchown(file, status.st_uid, status.st_gid)
