"""Lets the user of the Files view download a file.

A file's content comes from other people, and must never run as a part of the page, where it could use the page's access. So a download
is a POST, which neither a link nor another site can send, and its headers tell a browser to save the response and never to display it.
"""

from __future__ import annotations

from collections.abc import Collection
from contextlib import aclosing
from pkgutil import resolve_name

from bloompy.errors import BloomError
from bloompy.runtime.transports.credentials import Secret
from bloompy.runtime.web.messages import HttpRequest, HttpResponse, Pieces, as_json

_FILE_CONTENT = "bloompy_fs.ui.download:file_content"
"""The function that reads a file. The file system is built on this package, so we refer to it only by name."""
_HEADERS = {"Content-Disposition": "attachment", "Content-Security-Policy": "sandbox; default-src 'none'"}


async def download(request: HttpRequest, namenodes: Collection[str], secret: Secret) -> HttpResponse:
    """Return the content of the file that the parameter "path" names. The parameter "node" must be one of the `namenodes`."""
    if request.method != "POST":
        return as_json({"error": "a download must be a POST request"}, 405)
    namenode = request.query.get("node", "")
    if namenode not in namenodes:
        return as_json({"error": f"{namenode!r:.80} is not a leading NameNode of this cluster"}, 400)
    content: Pieces = resolve_name(_FILE_CONTENT)(namenode, secret, request.query.get("path", ""))
    # Read the first block before the status is sent, so that the user learns why a file is unreadable.
    try:
        first = await anext(content, b"")
    except (BloomError, OSError) as error:
        return as_json({"error": str(error)}, 400)

    async def pieces() -> Pieces:
        async with aclosing(content):
            yield first
            async for block in content:
                yield block

    return HttpResponse(pieces(), type="application/octet-stream", headers=_HEADERS)
