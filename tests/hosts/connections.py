"""A connection to each kind of system, with the operations that `client.py` records.

Each class imports its own library, so that a client doesn't spend CPU time on the others.
"""

import base64
import http.client
import json
import os
import uuid
from pathlib import Path


def _secret():
    return Path(os.environ["BLOOMPY_SECRET_FILE"]).read_text().strip()


class StoreConnection:
    def __init__(self, address):
        from bloompy_paxos import Client

        self._client = Client(address.split(","), _secret())

    def put(self, key, value):
        self._client.put(key, value)

    def get(self, key):
        return self._client.get(key)


class FileSystemConnection:
    """Treats each file as the value of a key, which works because `put` replaces a file atomically."""

    def __init__(self, address):
        from bloompy_fs import Client

        self._client = Client(address, _secret())

    def put(self, key, value):
        self._client.put(value.encode(), f"/{key}", replace=True)

    def get(self, key):
        try:
            return self._client.read(f"/{key}").decode(errors="replace")
        except FileNotFoundError:
            return None


class DirectoryConnection:
    """Stores each key with its value as the name of a directory, which takes one write of the NameNodes and no DataNode."""

    def __init__(self, address):
        from bloompy_fs import Client

        self._client = Client(address, _secret())
        self._listed = {}

    def put(self, key, value):
        self._client.mkdir(f"/{key}={value}")

    def get(self, key):
        if key not in self._listed:  # No key is written twice, so we needn't list the directory for each one.
            self._listed = dict(entry.name.split("=") for entry in self._client.ls("/"))
        return self._listed.get(key)


class TicketsConnection:
    def __init__(self, address):
        from bloompy import Node
        from tests.hosts.tickets import TicketMessages

        self._address = address
        self._node = Node(TicketMessages(), secret=_secret()).start()

    def take(self):
        request = (self._address, self._node.address, uuid.uuid4().hex)
        return self._node.call_sync("take", request, reply="ticket", timeout_s=30).number


class EtcdConnection:
    """Uses etcd's JSON gateway. A request fails after `TIMEOUT_S` and is never resent, and the next one goes to the next member."""

    TIMEOUT_S = 1.0

    def __init__(self, address):
        self._members = [http.client.HTTPConnection(member, timeout=self.TIMEOUT_S) for member in address.split(",")]

    def put(self, key, value):
        self._post("put", key=key, value=value)

    def get(self, key):
        pairs = self._post("range", key=key).get("kvs")
        return base64.b64decode(pairs[0]["value"]).decode() if pairs else None

    def _post(self, verb, **fields):
        member = self._members[0]
        body = json.dumps({name: base64.b64encode(text.encode()).decode() for name, text in fields.items()})
        try:
            member.request("POST", f"/v3/kv/{verb}", body)
            response = member.getresponse()
            answer = response.read()
            if response.status != 200:
                raise OSError(f"etcd has answered {response.status}: {answer!r}")
        except (OSError, http.client.HTTPException):
            member.close()  # Its next request reconnects.
            self._members.append(self._members.pop(0))
            raise
        return json.loads(answer)


CONNECTIONS = {"store": StoreConnection, "namenode": FileSystemConnection, "tickets": TicketsConnection, "etcd": EtcdConnection}
"""The class for each `System.name` of `groups.py`."""
