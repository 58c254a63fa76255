"""A small HTTP server on asyncio, for browsers and tools: it serves pages, metrics and queries.

Where to begin:

- `server.py` listens, and calls a handler with each request.
- `messages.py` defines requests and responses, and `request_body.py` streams the body of a request.
- `connection.py` speaks HTTP on one connection, and `https.py` adds TLS. `transfer_room.py` lets large transfers take turns.
- `access_control.py` decides which requests are allowed.

This package must not know what is served. The handlers are in `bloompy/inspection/ui`, in `bloompy/inspection/monitoring` and in the
applications.

We don't use aiohttp, because a server's start and paused transfers would suffer. With aiohttp 3.14.5 and Python 3.15:

- Importing it adds at least 0.13 s of CPU time and 13 MB to the start of a key-value replica with `--web`, which takes 1.0 s and 91 MB.
- It never ends an upload or a download that has paused, and has no limit on connections, so paused transfers could fill the port.
- After the last response, it closes the socket even if the kernel still holds data for a reader that has paused, which may then lose it.

To fix the last two, we would have to wrap its protocol in much of `connection.py` again. The check of a client's account would work
with aiohttp, and the simulated machine has no web port.
"""
