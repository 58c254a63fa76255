"""What the small NameNode needs only because it serves the clients and tools of the full one. You can skip this module.

Those clients can ask for operations and options that we lack, and those tools expect a status with the figures of a `MultiPaxos`.
"""

from typing import Any

from bloompy import row, rule, scratch
from bloompy_fs.common.boom.operations import DeclaredOperations
from bloompy_fs.common.client_namenode_schemas import ALONE
from bloompy_fs.protocol import Protocol


class Compatibility(Protocol, DeclaredOperations):
    """Rejects the requests that no other rule should see, and answers questions about the NameNode's role."""

    # This request names an operation that we have, with a valid path and valid arguments.
    well_formed = scratch("session, reqid -> client, acked, op, path, args")

    @rule
    def reject_malformed_requests(self) -> None:
        for r in self.request:
            code, words = self.objection_to(r)
            if code:
                self.response <~ row(r, by=self.me, code=code, result=(words,))
            else:
                self.well_formed <= row(r)

    @rule
    def tell_role(self) -> None:
        for question in self.status_request:
            self._send_status(question, role=ALONE, leader="", members=())

    def _send_status(self, question: Any, role: str, leader: str, members: tuple[str, ...]) -> None:
        """Answer a `status_request`, and leave the columns empty that only the full NameNode can fill."""
        self.status <~ row(question, role=role, leader=leader, members=members, ballot=(), decided=0, applied=0, first=0, peers=())
