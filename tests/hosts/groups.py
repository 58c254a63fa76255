"""Starts a replicated system on hosts of the lab, and asks its members who leads and whether they are healthy."""

import json
import re
from typing import NamedTuple

from tests.hosts.waiting import wait_until


class System(NamedTuple):
    """How to run a member. `Group.start_member` fills in the fields of `command`.

    The members of a `replicated` program have no metric for their role, so their `leader_metric` is None.
    """

    name: str
    port: int
    web_port: int
    command: str
    leader_metric: str | None = "bloompy_log_leads"


STORE = System("store", 4001, 7070, "bloompy paxos serve store --listen {me} --members {group} --web {web}")
NAMENODES = System("namenode", 8001, 7071, "bloompy fs namenode --listen {me} --members {group} --store names.db --web {web}")
JOBTRACKERS = System(
    "jobtracker", 9001, 7072, "bloompy mr jobtracker --listen {me} --group {group} --store jobs.db --web {web}", leader_metric=None
)
TICKETS = System(
    "tickets",
    5001,
    7073,
    "bloompy run tests.hosts.tickets:ReplicatedTickets --listen {me} --group {group} --store tickets.db --web {web}",
    leader_metric=None,
)
ETCD = System(
    "etcd",
    2379,
    7074,
    # Without --pre-vote, which later versions turn on by default, a member that returns from a partition deposes the leader.
    "etcd --name {host} --data-dir etcd --pre-vote --initial-cluster {etcd_peers}"
    " --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls http://{host}:2380"
    " --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://{me} --listen-metrics-urls http://{web}",
    leader_metric="etcd_server_is_leader",
)


class Group:
    """The members of a system, one on each host. `servers` has the latest process of each, by the name of its host.

    Each member serves /health and /metrics on its own loopback, so a scenario can watch it during any fault of the network.
    """

    def __init__(self, lab, system, host_names=("h1", "h2", "h3")):
        self.lab = lab
        self.system = system
        self.host_names = list(host_names)
        self.address = ",".join(f"{host_name}:{system.port}" for host_name in host_names)
        self.servers = {}
        self._web_address = f"127.0.0.1:{system.web_port}"

    def start(self):
        """Start all members, wait until they are healthy, and return the group."""
        for host_name in self.host_names:
            self.start_member(host_name)
        self.wait_until_healthy()
        return self

    def start_member(self, host_name):
        command = self.system.command.format(
            host=host_name,
            me=f"{host_name}:{self.system.port}",
            group=self.address,
            web=self._web_address,
            etcd_peers=",".join(f"{peer}=http://{peer}:2380" for peer in self.host_names),
        )
        self.servers[host_name] = self.lab[host_name].start(command, self.system.name)

    def others(self, host_name):
        return [other for other in self.host_names if other != host_name]

    def wait_until_healthy(self):
        def are_all_healthy():
            return all(self._page(host_name, "health") is not None for host_name in self.host_names)

        wait_until(are_all_healthy, f"all members of the {self.system.name} group are healthy", interval_s=0.5)

    def leader(self, among=None):
        """Wait until exactly one of the hosts says that it leads, and return its name.

        By default, all members are asked. The hosts in `among` must be able to reach each other.
        """
        candidates = among or self.host_names

        def only_leader():
            leaders = self._leaders_by_metric(candidates) if self.system.leader_metric else self._leaders_by_status(candidates)
            return leaders[0] if len(leaders) == 1 else None

        return wait_until(only_leader, f"exactly one of {', '.join(candidates)} leads the {self.system.name} group", interval_s=0.5)

    def metric(self, host_name, name):
        """Return the value of a member's metric that has no labels."""
        page = wait_until(lambda: self._page(host_name, "metrics"), f"{host_name} serves its metrics", interval_s=0.5)
        return float(re.search(rf"^{name} (\S+)", page, re.MULTILINE)[1])

    def _leaders_by_metric(self, candidates):
        leading = re.compile(rf"^{self.system.leader_metric} 1", re.MULTILINE)
        return [host_name for host_name in candidates if leading.search(self._page(host_name, "metrics") or "")]

    def _leaders_by_status(self, candidates):
        """Ask with the operator's command. That costs much more CPU time, and waits some seconds for each unreachable member."""
        status = self.lab[candidates[0]].run(f"bloompy group status --group {self.address} --json", check=False)
        members = json.loads(status.stdout)["members"] if status.status == 0 else []
        leaders = [member["member"].partition(":")[0] for member in members if member["leads"]]
        return [host_name for host_name in leaders if host_name in candidates]

    def _page(self, host_name, path):
        self.servers[host_name].assert_running()
        return self.lab[host_name].http_get(f"http://{self._web_address}/{path}")
