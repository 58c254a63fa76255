"""Handles WebHDFS requests at a DataNode, which streams file data between HTTP clients and the file system."""

from __future__ import annotations

from collections.abc import Callable

from bloompy.runtime.machine import current_machine
from bloompy.runtime.transports.credentials import Secret
from bloompy.runtime.web.messages import HttpRequest, HttpResponse
from bloompy.runtime.web.request_body import ClientGone
from bloompy_fs.common.java_exceptions import RemoteException, error_response
from bloompy_fs.common.namenode_addresses import Groups
from bloompy_fs.dataport.server import DataPortServer
from bloompy_fs.dataport.unresponsive_datanodes import UnresponsiveDataNodes
from bloompy_fs.hdfs.user_authentication import PARAMETER, User, WebHdfsTickets, user_certified
from bloompy_fs.webhdfs.client_pool import ShortCircuitClient, UserClientPool
from bloompy_fs.webhdfs.http_server import WebHdfsServer
from bloompy_fs.webhdfs.operation_table import parse_request


class DataNodeWebHandler(UserClientPool):
    """A DataNode's handler for HTTP requests below /webhdfs/v1. Use it with `async with`.

    Args:
        plane: returns the DataNode's data port server. The handler does not call this function before the first request.
        namenodes: returns the addresses of each partition's NameNodes, including those that were added later.
        secret: the credentials of the cluster.
        tickets: checks the tickets that clients bring from the NameNode. With None, the handler ignores tickets.
        port: the HTTP server, which decides whether to admit a client that has no valid ticket.
    """

    def __init__(
        self,
        plane: Callable[[], DataPortServer],
        namenodes: Callable[[], Groups],
        secret: Secret,
        tickets: WebHdfsTickets | None,
        port: WebHdfsServer,
    ) -> None:
        unresponsive = UnresponsiveDataNodes(current_machine(), secret)
        super().__init__(lambda user: ShortCircuitClient(plane(), unresponsive, namenodes(), secret, user, None))
        self._tickets = tickets
        self._port = port

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        """Run the requested operation as the request's user, and return the response. An error becomes an HDFS error response."""
        try:
            op, operation, path, values = parse_request(request)
            if not operation.of_data:
                raise RemoteException("IllegalArgumentException", f"This is a DataNode. Send {op} to a NameNode.")
            user = await self._authenticate(request, op, path)
            if user is None:
                return self._port.not_proved
            pooled = await self.of(user)
            with pooled as fs:
                response: HttpResponse = await operation.answer(fs, path, request, **values)
            # A streamed body is read after this method returns, so the pool must keep the client open for longer.
            if not isinstance(response.body, bytes):
                pooled.keep_for(response.body)
            return response
        except ClientGone:
            raise
        except (RemoteException, OSError, ValueError) as error:
            return error_response(error)

    async def _authenticate(self, request: HttpRequest, op: str, path: str) -> User | None:
        """Return the user of a request, or None if the client must authenticate first.

        The user is taken from the client's certificate, or else from a valid ticket. Without either, the name in the request is used,
        provided that the server admits the client.
        """
        ticket = request.query.get(PARAMETER)
        if (certified := user_certified(request)) is not None:
            return certified
        if ticket and self._tickets is not None and (user := self._tickets.user(ticket, op, path)):
            return user
        return await self.named(request) if self._port.admits(request) else None
