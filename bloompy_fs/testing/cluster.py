"""`HdfsCluster`: a local file system for testing HDFS clients, with servers that a test can kill and restart."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from bloompy.errors import UsageError
from bloompy_fs.chunks.store import identity_in
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.testing.block_report_wait import wait_for_reports

NAMESERVICE = "bloompy"
"""The name of a file system with several NameNodes, in `HdfsCluster.hadoop_config`."""

_LONG_TIMEOUTS = {"retention_s": 5.0, "reading_s": 60.0, "unfinished_s": 3_600.0}
"""These timeouts are longer than the defaults of `LocalCluster`.

With the defaults, a test that keeps Python busy for two seconds would lose its DataNodes.
"""
_USUAL_REPLICAS = 3
"""The number of replicas that HDFS clients ask for by default."""
_FAILOVER = "org.apache.hadoop.hdfs.server.namenode.ha.ConfiguredFailoverProxyProvider"


class HdfsCluster(LocalCluster):
    """An empty HDFS on this machine, for tests. Use it in a `with` block, or as the pytest fixture `hdfs_cluster`.

    It listens on 127.0.0.1, and has no secret. Every user may write to "/". The user who runs the test is the superuser.

    - Its clients must run under your account or as root. On systems other than Linux, or to let other accounts in, pass a `secret=` and
      `hdfs=HdfsSettings("127.0.0.1:0", authentication=False)`.
    - The servers run as threads, and close their files when you kill them. To test what `kill -9` leaves on disk, use `processes=True`.
    - A restarted DataNode keeps its data port if the port is still free, but gets a new HTTP port.
    - Writes from hdfs-native 0.14 can fail for five seconds after you kill a DataNode, unless you use `kill_datanode(wait=True)`.

    Example:
        with HdfsCluster() as cluster:
            client = hdfs_native.Client(cluster.hdfs_url)
            client.mkdirs("/books")
            cluster.restart_namenode()
            assert client.get_file_info("/books").isdir

    Args:
        datanodes: how many DataNodes to start.
        namenodes: how many NameNodes to start. With three NameNodes, one may fail.
        processes: run each server in a process of its own. That takes longer to start, but a kill is a real `kill -9`.
        **options: further arguments of `LocalCluster`, and parameters of the NameNode. With `retention_s=1`, the NameNode declares a killed
            DataNode dead after one second instead of five. With `program=`, the NameNodes run your subclass.

    Raises:
        UsageError: the arguments ask for no DataNode, no NameNode, or several partitions.
        ParameterError: an option is neither an argument of `LocalCluster` nor a parameter of the NameNode.
    """

    def __init__(self, datanodes: int = 3, *, namenodes: int = 1, processes: bool = False, **options: Any) -> None:
        for name, number in (("datanodes", datanodes), ("namenodes", namenodes)):
            if not isinstance(number, int) or number < 1:
                raise UsageError(f"an HdfsCluster cannot have {name}={number!r}", hint="give a whole number of at least 1")
        for name in ("hdfs", "web"):
            if not options.get(name, True):
                raise UsageError(f"an HdfsCluster cannot have {name}={options[name]!r}", hint="leave that out, or use a LocalCluster")
        defaults: dict[str, Any] = {"hdfs": True, "web": True, "secret": ""}
        super().__init__(datanodes, namenodes=namenodes, processes=processes, **(defaults | options))

    def _namenode_defaults(self) -> dict[str, Any]:
        return {**super()._namenode_defaults(), "most_replicas": self._count, **_LONG_TIMEOUTS}

    def _start(self) -> None:
        super()._start()
        if self._given is None:  # only in a temporary directory: a cluster in the user's own directory keeps its permissions
            with self.client() as fs:
                fs.chmod("/", 0o777)  # some WebHDFS clients send no user name, and must still be able to write
        self._wait_until_usable()

    # -- addresses

    @property
    def fs_url(self) -> str:
        """The `fs://` address, for `bloompy_fs.Client` and `bloompy fs`. It names all NameNodes."""
        self._check_started()
        return f"fs://{self.namenode}"

    @property
    def http_url(self) -> str:
        """The `http://` address, for WebHDFS clients. With several NameNodes it points to the current leader; `web` lists all."""
        return f"{self._web_scheme}://{self._web_at[self._serving()]}"

    @property
    def hdfs_url(self) -> str:
        """The `hdfs://` address. With several NameNodes it points to the current leader; use `hadoop_config` to follow a new leader."""
        return f"hdfs://{self._hdfs_at[self._serving()]}"

    @property
    def hadoop_config(self) -> dict[str, str]:
        """Hadoop's settings for this cluster, as in `hdfs-site.xml`. `fs.defaultFS` is the address to use with them.

        A client needs them in two cases. With several NameNodes, they let it find a new leader. With fewer than three DataNodes, they keep
        Java's client from looking for more DataNodes when it appends.
        """
        self._check_started()
        config = {"fs.defaultFS": f"hdfs://{self.hdfs[0]}"}
        if len(self.hdfs) > 1:
            names = {f"namenode{number}": address for number, address in enumerate(self.hdfs, 1)}
            config |= {"fs.defaultFS": f"hdfs://{NAMESERVICE}", "dfs.nameservices": NAMESERVICE}
            config[f"dfs.ha.namenodes.{NAMESERVICE}"] = ",".join(names)
            config |= {f"dfs.namenode.rpc-address.{NAMESERVICE}.{name}": address for name, address in names.items()}
            config[f"dfs.client.failover.proxy.provider.{NAMESERVICE}"] = _FAILOVER
        if self._count < _USUAL_REPLICAS:
            config |= {"dfs.replication": str(self._count), "dfs.client.block.write.replace-datanode-on-failure.policy": "NEVER"}
        return config

    def _check_started(self) -> None:
        """Raise NodeStopped if the cluster has no addresses yet. After the `with` block, it keeps them."""
        if not self.namenode:
            self._check_running()

    def _serving(self) -> str:
        """Return the address of the only NameNode, even while it is down.

        With several NameNodes, wait for a leader and return its address.
        """
        self._check_started()
        if self._plan is None:
            return self.namenode
        self._check_running()
        if not self._has_quorum():
            message = f"the cluster has no leader: only {len(self.namenodes)} of its {len(self._addresses())} NameNodes are running"
            raise UsageError(message, hint="call restart_namenode(), or name a NameNode by its address")
        return self.leader()

    def _has_quorum(self) -> bool:
        return len(self.namenodes) >= self._quorums().needed

    # -- failures

    def restart(self, name: str) -> None:
        """Restart a server as `LocalCluster.restart` does, and wait until the running NameNodes know where the chunks are."""
        super().restart(name)
        self._wait_until_usable()

    def kill_datanode(self, name: str = "", *, wait: bool = False) -> None:
        """Kill a DataNode. It drops all its connections, and keeps its chunks on disk.

        As in HDFS, the NameNode still sends clients to this DataNode until it declares the DataNode dead, after `retention_s`.

        Args:
            name: a key of `datanodes`, such as "datanode0". By default the first DataNode that is running.
            wait: return only when the NameNode has declared the DataNode dead.

        Raises:
            UsageError: this DataNode is not running.
        """
        self._check_running()
        name = name or min(self.datanodes, default="")
        _check_is_running("DataNode", name, self.datanodes)
        super().kill_datanode(name)
        if wait:
            node = self._node_name(name)
            with self.client() as fs:
                self.wait_for(lambda: node not in [member.node for member in fs.datanodes()], f"the NameNode to give up {name}")

    def restart_datanode(self, name: str = "", **changes: Any) -> None:
        """Start a DataNode again, and wait until the running NameNodes know its chunks. If it is running, kill it first.

        Args:
            name: such as "datanode0". By default the first DataNode that is down, or "datanode0" if all are running.
            **changes: such as another `program` or `rack`, as for `start_datanode`.

        Raises:
            UsageError: the cluster has no such DataNode.
        """
        self._check_running()
        all_names = list(dict.fromkeys((*self._datanode_names(), *self.datanodes)))
        name = name or next((candidate for candidate in all_names if candidate not in self.datanodes), all_names[0])
        if not self._node_name(name):
            raise UsageError(f"the cluster has no DataNode {name!r}", hint=f"give one of {', '.join(all_names)}")
        if name in self.datanodes:
            self.kill_datanode(name)
        self.start_datanode(name, **changes)
        self._wait_until_usable()

    def kill_namenode(self, address: str = "") -> None:
        """Kill a NameNode. It drops all its connections, and keeps its store.

        Args:
            address: a key of `namenodes`. By default the only NameNode, or the leader. If too few NameNodes run to elect a leader, the
                default is the first running NameNode.

        Raises:
            UsageError: this NameNode is not running.
        """
        self._check_running()
        address = address or (self._serving() if self._has_quorum() else next(iter(self.namenodes), ""))
        _check_is_running("NameNode", address, self.namenodes)
        super().kill_namenode(address)

    def restart_namenode(self, address: str = "", **changes: Any) -> None:
        """Start a NameNode again at the same addresses, and wait until it knows where the chunks are. If it is running, kill it first.

        With several NameNodes this also waits for a leader, if a majority of them is running.

        Args:
            address: the address of one of the cluster's NameNodes. By default the first NameNode that is down, or the leader if all are
                running.
            **changes: such as another `program` and its params, as for `start_namenode`.

        Raises:
            UsageError: the cluster has no such NameNode.
        """
        self._check_running()
        all_addresses = self._addresses()
        first_down = next((candidate for candidate in all_addresses if candidate not in self.namenodes), "")
        address = address or first_down or self._serving()
        if address not in all_addresses:
            raise UsageError(f"the cluster has no NameNode at {address!r}", hint=f"give one of {', '.join(all_addresses)}")
        if address in self.namenodes:
            self.kill_namenode(address)
        self.start_namenode(address, **changes)
        self._wait_until_usable()

    def _wait_until_usable(self) -> None:
        """Wait until the running NameNodes know the chunks of all running DataNodes. If a majority is running, also wait for a leader."""
        addresses = {name: server.wait_until_listening() for name, server in self.datanodes.items()}
        datanodes = {self._node_name(name): address for name, address in addresses.items()}
        wait_for_reports(list(self.namenodes), datanodes, self.credentials)
        if self._has_quorum():
            self._serving()

    def _node_name(self, name: str) -> str:
        """Return the name by which the NameNodes know the DataNode in the subdirectory `name`, or "" if there is no such DataNode."""
        identity = identity_in(self.directory / name)
        return identity.node if identity else ""


def _check_is_running(kind: str, name: str, running: Collection[str]) -> None:
    if not running:
        raise UsageError(f"no {kind} of the cluster is running", hint=f"start one with restart_{kind.lower()}()")
    if name not in running:
        raise UsageError(f"the cluster has no running {kind} {name!r}", hint=f"give one of {', '.join(running)}")
