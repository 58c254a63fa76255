"""`LocalGroup`, which runs all members of a group on this machine, each as a process of `bloompy run`."""

from __future__ import annotations

import os
from collections.abc import Sequence

from attrs import evolve

from bloompy.base.file_errors import exists, paths_in
from bloompy.commands.program_loader import load_class
from bloompy.commands.serving.group_directory import GROUP_FILE, GroupDirectory, local_address, repair_hint
from bloompy.commands.serving.launchers import ProcessServer
from bloompy.commands.serving.local_cluster import LocalServers
from bloompy.commands.serving.member_web_ports import MemberWebPorts
from bloompy.errors import StoreError, UsageError
from bloompy.runtime.groups.shape import shape_of
from bloompy.runtime.not_running import set_at_start
from bloompy.runtime.stores.durable_table_schemas import tables_of
from bloompy.runtime.transports.credentials import Secret


class LocalGroup(LocalServers):
    """Runs a whole group for the duration of a `with` block.

    Args:
        target: a replicated or partitioned class, as "file.py:Class" or "module:Class".
        directory: keeps the group's address, stores and logs. With None, the group lasts only for the block.
        secret: the credentials of all members.
        options: further options of `bloompy run` for each member.
        web: the monitoring ports of the members, or None.

    Attributes:
        target: the class that `launch` starts.
        group: the group's directory, with its address.
        servers: the process of each member, by the member's address.

    Raises:
        UsageError: the class runs on a single node.
    """

    MODULE = "bloompy"
    group: GroupDirectory = set_at_start()

    def __init__(
        self,
        target: str,
        directory: str | os.PathLike[str] | None = None,
        secret: Secret = None,
        options: Sequence[str] = (),
        web: MemberWebPorts | None = None,
    ) -> None:
        self.servers: dict[str, ProcessServer] = {}
        super().__init__(self.servers, directory=directory, processes=True)  # type: ignore[arg-type]  # no member is a thread
        self.target = target
        self._program = load_class(target)
        self._credentials = secret
        self._options = options
        self._web = web
        if (shape := shape_of(self._program)) is None:
            hint = "leave out --local, or make the class with replicated(…) or partitioned(…)"
            raise UsageError(f"{target} runs on a single node, so there is no group to start", hint=hint)
        self._shape = shape

    def _start(self) -> None:
        self._make_directory()
        group = GroupDirectory.read(self.directory)
        if group is None and paths_in(self.directory, "partition*.db"):
            hint = repair_hint(self.directory)
            raise UsageError(f"{self.directory} has stores, but no {GROUP_FILE} with the address of their group", hint=hint)
        self.group = group = group or GroupDirectory(self.directory, local_address(self._shape))
        lost = [member for member in group.names() if group.has_stores and not exists(group.store_of(member))]
        if lost and tables_of(self._program):
            hint = (
                "if `bloompy group repartition` or `restore` was interrupted, repeat it; otherwise restore a backup, "
                "or start the other members one by one, without --local"
            )
            raise StoreError(f"the store {group.store_of(lost[0])} is missing, so its member would have forgotten its rows", hint=hint)
        group.save()
        for member in group.names():
            self.launch(member)
        for server in self.servers.values():
            server.wait_until_listening()
        evolve(group, has_stores=True).save()

    def launch(self, member: str) -> ProcessServer:
        """Start the process of a member that is not running. This does not wait until it listens."""
        self._check_running()
        group = self.group
        name = group.names()[member]
        arguments = ["run", self.target, "--group", group.address, "--listen", member, *self._options]
        arguments += ["--store", str(group.store_of(member))] if tables_of(self._program) else []
        arguments += self._web.options(member, list(group.names())) if self._web else []
        arguments += ["--name", f"{self.prefix}-{name}" if self.prefix else name]
        self.servers[member] = ProcessServer(self.MODULE, arguments, self._credentials, name, self.directory)
        return self.servers[member]
