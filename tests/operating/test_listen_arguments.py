"""Everything that takes `listen` explains a port or a pair in place of "host:port", before it opens anything."""

import pytest

import bloompy_mr
from bloompy import Bloom, Node
from bloompy.errors import TransportError
from bloompy.inspection.monitoring import Monitor
from bloompy.runtime.transports.tcp import TcpTransport
from bloompy.runtime.transports.udp import UdpTransport
from bloompy.runtime.web.server import WebServer
from bloompy_fs.hdfs.rpc_port_settings import HdfsSettings
from bloompy_fs.servers.datanode import DataNodeServer
from bloompy_fs.servers.namenode import NameNodeServer, namenode_server
from bloompy_fs.webhdfs.http_server import HttpSettings
from bloompy_mr.node import jobtracker_node
from bloompy_mr.tracker.tasktracker import TaskTracker
from bloompy_paxos.server import replica_server
from tests.mr.common import SECRET

pytestmark = pytest.mark.slow

PEER = "127.0.0.1:1"  # Nothing connects to it.
NEEDS_AN_ADDRESS = {
    "Node": lambda listen, folder: Node(Bloom(), listen=listen),
    "TcpTransport": lambda listen, folder: TcpTransport(listen),
    "UdpTransport": lambda listen, folder: UdpTransport(listen),
    "Monitor": lambda listen, folder: Monitor(Node(Bloom()), listen),
    "WebServer": lambda listen, folder: WebServer(print, listen),
    "HdfsSettings": lambda listen, folder: HdfsSettings(listen),
    "HttpSettings": lambda listen, folder: HttpSettings(listen),
    "DataNodeServer": lambda listen, folder: DataNodeServer(PEER, folder, listen),
    "NameNodeServer": lambda listen, folder: NameNodeServer(listen, None),
    "namenode_server": lambda listen, folder: namenode_server(listen, None),
    "jobtracker_node": lambda listen, folder: jobtracker_node(bloompy_mr.JobTracker(), listen),
    "replica_server": lambda listen, folder: replica_server(folder, listen, [PEER]),
}
# These take 0 for the default, which is any free port, or none.
HAS_A_DEFAULT = {
    "TaskTracker": lambda listen, folder: TaskTracker(PEER, secret=SECRET, listen=listen, directory=folder),
    "Client": lambda listen, folder: bloompy_mr.Client(PEER, listen=listen),
}
REMEDIES = {("127.0.0.1", 0): "127.0.0.1:0", ("::1", 4000): "[::1]:4000", 4000: "127.0.0.1:4000", b"a:1": "127.0.0.1:4000"}


@pytest.mark.parametrize("name", [*NEEDS_AN_ADDRESS, *HAS_A_DEFAULT])
def test_the_error_shows_the_text_to_write(name, tmp_path):
    make = {**NEEDS_AN_ADDRESS, **HAS_A_DEFAULT}[name]
    for listen, remedy in (REMEDIES if name in HAS_A_DEFAULT else {**REMEDIES, 0: "127.0.0.1:0"}).items():
        with pytest.raises(TransportError) as caught:
            make(listen, tmp_path)
        assert f'listen="{remedy}"' in caught.value.hint
    if name in HAS_A_DEFAULT:
        assert make(0, tmp_path).listen == "127.0.0.1:0"
