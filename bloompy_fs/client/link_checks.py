"""Keeps operations on trees from following links. A *link* is a file that a subclass of the NameNode redirects.

A listing shows the id of the link itself, whereas other reads answer with the id of its target. So a read of a `PinnedPath` cannot
leave the tree unnoticed. Nor can a change of its attributes (`pinned_writes.py`).
A new name has no id, so the client checks its path first.
"""

from __future__ import annotations

import errno
import logging
from collections.abc import Sequence
from contextlib import aclosing

from bloompy_fs.client.concurrent_operations import in_order
from bloompy_fs.client.namespace import NamespaceOperations
from bloompy_fs.common.paths import PinnedPath, is_under, lineage, name_of, parent_of
from bloompy_fs.errors import FsError, FsNotADirectory, FsNotFound, FsTimeout
from bloompy_fs.files import Status

_PAGE_LIMIT = 50


def warn_of_link(path: str) -> None:
    """Log that an operation on a tree leaves out a link."""
    logging.getLogger(__name__).warning("skipped %r, because it is a link; to follow it, name it as a source", path)


class LinkChecks(NamespaceOperations):
    """Finds the links in a tree."""

    async def _leads_elsewhere(self, listed: Status) -> bool:
        """Return whether the path of a listed entry now leads to something else, or to nothing."""
        try:
            return (await self.stat(listed.path)).fid != listed.fid
        except FsTimeout:
            raise
        except FsError:
            return True

    async def _is_link(self, listed: Status) -> bool:
        """Return whether a listed entry is a link. A file that was only replaced or removed is not."""
        if listed.is_dir or not await self._leads_elsewhere(listed):
            return False
        entry = await self._entry(parent_of(listed.path), listed.path)
        return entry is not None and entry.fid == listed.fid

    async def _without_links(self, entries: Sequence[Status]) -> list[Status]:
        """Return the listed entries that are not links, and warn of the others."""
        if all(entry.is_dir for entry in entries) or not await self._has_links():
            return list(entries)
        kept = []
        async with aclosing(in_order(self._is_link, entries)) as answers:
            for entry in entries:
                if await anext(answers):
                    warn_of_link(entry.path)
                else:
                    kept.append(entry)
        return kept

    async def _pin_below(self, top: str, path: str, must_exist: bool = False) -> str:
        """Return a path below `top`, pinned if it exists. Raise ELOOP if one of its names below `top` is a link."""
        reached = top
        for step in (step for step in lineage(path) if is_under(step, top)):
            try:
                entry = await self._entry(reached, step)
            except PermissionError:
                # A user may deliver files to a directory without the right to list it.
                reached = step
                continue
            if entry is None and must_exist:
                # The class may have stored it under another name, for example in lower case.
                fid = (await self.stat(step)).fid
                entry = next((listed for listed in await self.ls(reached) if listed.fid == fid), None)
                if entry is None:
                    raise FsNotFound(errno.ENOENT, "it was removed during the copy; try again", step)
            if entry is None:
                return path
            if not entry.is_dir and await self._leads_elsewhere(entry):
                raise FsError(errno.ELOOP, "this is a link, which a copy does not follow; remove it, or name it as the target", step)
            reached = PinnedPath(step, entry.fid)
        return reached if reached == path else path

    async def _entry(self, directory: str, path: str) -> Status | None:
        """Return a path as the listing of its directory shows it, or None if it is missing."""
        name = name_of(path)
        after = name[:-1]
        while after < name:
            try:
                fid, page = await self._metadata.ask("ls", str(directory), after, _PAGE_LIMIT, writes=False)
            except FsNotFound, FsNotADirectory:
                return None
            await self._check_pin(directory, fid)
            for listed_name, *fields in page:
                if listed_name == name:
                    return Status(path, *fields)
            after = page[-1][0] if len(page) == _PAGE_LIMIT else name
        return None
