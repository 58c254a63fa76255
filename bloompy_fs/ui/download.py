"""Reads a file that the user downloads in the Files view. This runs in the server of the page, as a client of the file system."""

from __future__ import annotations

from contextlib import aclosing

from bloompy.runtime.transports.credentials import Secret
from bloompy.runtime.web.messages import Pieces
from bloompy_fs.client import AsyncClient


async def file_content(namenode: str, secret: Secret, path: str) -> Pieces:
    """Yield the bytes of a file. `namenode` must belong to the partition that has the file."""
    async with AsyncClient(namenode, secret) as fs, aclosing(fs.blocks(path)) as blocks:
        async for block in blocks:
            yield block
