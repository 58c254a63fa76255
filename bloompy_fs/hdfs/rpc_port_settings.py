"""The settings of a NameNode's `hdfs://` port."""

from __future__ import annotations

from attrs import frozen

from bloompy.errors import UsageError
from bloompy.runtime.transports.addresses import check_listen_type, is_loopback, split_address
from bloompy.runtime.transports.own_account import can_check_accounts

WITHOUT_AUTHENTICATION = "hdfs://%s has no authentication and no encryption: %s can read, change and delete all files, as any user"
"""The warning that a server without authentication logs at its start. The placeholders are the address, and who can reach it."""


@frozen
class HdfsSettings:
    """Where a NameNode listens for `hdfs://`.

    Attributes:
        listen: "host:port". Port 0 chooses any free port.
        authentication: whether to serve only the NameNode's own account and root. HDFS clients cannot prove their identity, so that needs
            a loopback address, and a kernel that names the owner of a connection, as Linux does. With False, you accept that anybody who
            reaches the port may act as any user.
    """

    listen: str
    authentication: bool = True

    def __attrs_post_init__(self) -> None:
        check_listen_type(self.listen)
        if "://" in self.listen:
            raise UsageError(f"{self.listen} is a URL, not an address to listen on", hint=f"write {self.listen.partition('://')[2]}")
        if self.authentication and not is_loopback(split_address(self.listen)[0]):
            raise UsageError(
                f"clients of hdfs:// do not prove who they are, so anyone who can reach {self.listen} could change all files",
                hint="listen on loopback, such as 127.0.0.1:9000; or accept that with --no-authentication, in a network that you trust",
            )
        if self.authentication and not can_check_accounts():
            raise UsageError(
                "clients of hdfs:// do not prove who they are, and this system cannot tell which account a client belongs to",
                hint="to let every user of this machine change all files, pass --no-authentication, "
                f"or in Python hdfs=bloompy_fs.testing.HdfsSettings({self.listen!r}, authentication=False)",
            )
