"""Services on real sockets and disks: threads and coroutines, credentials, killed leaders, restores and new partitions."""

import asyncio
import inspect
import os
import shutil
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from bloompy import Bloom, Node, connect, module
from bloompy.commands.serving.local_group import LocalGroup
from bloompy.errors import AuthenticationError, UsageError, WatchLost
from bloompy.runtime.services.connection import Connection
from bloompy.runtime.stores import MemoryStore
from tests.groups.served_groups import UNRECORDED, Group
from tests.groups.test_lock_service import leaders_of, until
from tests.paxos.backups.disasters import done
from tests.runtime.certificates.issuing import Certificates
from tests.services import services
from tests.services.services import Bank, Locks, Overdrawn, Shelf

LOCAL = "127.0.0.1:0"
SECRET = "a secret of the tests"
SERVICES = "tests.services.services"


def node_of(service, **options):
    return Node(service(), LOCAL, **{"store": MemoryStore(), "limits": UNRECORDED, **options})


def test_threads_share_a_client():
    with node_of(Bank, secret=SECRET) as node, connect(Bank, node.address, secret=SECRET) as bank, ThreadPoolExecutor(4) as threads:
        assert sorted(threads.map(lambda _: bank.pay("ann", cents=1), range(20))) == list(range(1, 21))
        with pytest.raises(Overdrawn, match="^ann lacks 1 cents$"):
            bank.pay("ann", -21)
        assert bank.account["ann"].cents == 20
        assert str(inspect.signature(bank.pay)) == "(name: str, cents: int, tag: str = '') -> int"


@pytest.mark.anyio
async def test_coroutines_call_read_and_watch_and_a_cancelled_call_stops_waiting():
    async with node_of(Locks) as node, connect(Locks, node.address) as locks:
        changes = locks.held.watch(lock="a")
        assert await anext(changes) == (set(), set())
        token = await locks.acquire.aio("a", "ann")
        cancelled = asyncio.create_task(locks.acquire.aio("a", "bob"))
        waiting = asyncio.create_task(locks.acquire.aio("a", "cy"))
        await locks.held.aio()
        cancelled.cancel()
        await asyncio.wait([cancelled])
        await locks.release.aio("a", token)
        assert (await waiting, await locks.held.aio(lock="a")) == (2, [("a", "cy", 2)])
        assert (await anext(changes)).inserted == {("a", "ann", 1)}


class Town(Bloom):
    bank = module(Bank)


@pytest.mark.slow
def test_a_client_reaches_inner_modules_and_explains_mistakes():
    with node_of(Town) as node:
        connection = connect(Town, node.address)
        with pytest.raises(AttributeError, match=r"\.start\(\)"):
            connection.bank
        town = connection.start()
        assert (town.bank.pay("ann", 3), town.bank.account.rows()) == (3, {("ann", 3)})
        connection.stop()
    for arguments, problem in [((Town(), "a:1"), "needs the class"), ((Town, node), "not an address"), ((Bloom, "a:1"), "offers nothing")]:
        with pytest.raises(UsageError, match=problem):
            connect(*arguments)


@pytest.mark.slow
def test_users_may_do_what_the_node_allows(tmp_path):
    certificates = Certificates(tmp_path / "certificates")
    asked = []

    def own_account_only(user, subject, row):
        asked.append(subject)
        return row.name == user.name

    with (
        node_of(Bank, tls=certificates.server(), users=own_account_only) as node,
        connect(Bank, node.address, tls=certificates.user("ann", "staff"), timeout_s=30) as bank,
    ):
        assert bank.pay("ann", 2) == 2
        assert bank.account(name="ann") == [*next(bank.account.watch(name="ann")).inserted] == [("ann", 2)]
        with connect(Bank, node.address, tls=certificates.user("eve", "staff")) as other:
            for forbidden in (lambda: other.pay("ann", -2), lambda: other.account(name="ann"), other.account, lambda: next(other.account.watch())):
                with pytest.raises(AuthenticationError, match="doesn't allow eve this use of"):
                    forbidden()
        assert (bank.balance("ann"), set(asked)) == (2, {"pay", "account", "balance"})


@pytest.mark.slow
def test_a_snapshot_may_be_larger_than_a_frame():
    limits = type(UNRECORDED)(recorded_bytes=0, frame_bytes=6_000_000)
    with node_of(Shelf, limits=limits) as node, connect(Shelf, node.address, limits=limits) as shelf:
        shelf.fill(1, 12_000, "x" * 1_000)
        assert len(next(shelf.item.watch()).inserted) == len(shelf.item(box=1)) == 12_000


def repeat(connection: Connection, call, *arguments):
    """Send a call with a given id, as `error.retry()` would at the connection's address."""
    return connection.exchanges.run(connection._client().pay.exchange(arguments, call))


@pytest.mark.slow
@pytest.mark.parametrize("way", ["repartition", "restore"])
def test_a_new_group_knows_the_last_call_of_each_caller_and_no_watch(tmp_path, way):
    old_class = "PartitionedBank" if way == "repartition" else "BothBank"
    with Group.new(tmp_path / "old", partitions=2, replicas=1 if way == "repartition" else 2) as old:
        old.start(getattr(services, old_class))
        connection = connect(Bank, old.address)
        with connection as bank:
            since = connection.exchanges.now()
            # Each caller has a record in both partitions.
            last_calls = []
            for caller in range(6):
                for number, name in enumerate("abcdef"[caller:] + "abcdef"[:caller], 1):
                    call = (f"caller{caller}", number, since), name, 1, f"{caller}"
                    result = repeat(connection, *call)
                last_calls.append((call, result))
            watch = bank.account.watch(name="a")
            next(watch)
            if way == "restore":
                done("group", "backup", f"{SERVICES}:{old_class}", tmp_path / "backup", "--group", old.address)
            connection.exchanges.farewells.clear()
    source = tmp_path / ("old" if way == "repartition" else "backup")
    done("group", way, f"{SERVICES}:{old_class}", source, "--partitions", 3, "--into", tmp_path / "new")
    with Group(tmp_path / "new") as new:
        new.start(getattr(services, old_class))
        connection = connect(Bank, new.address)
        with connection as bank:
            assert [repeat(connection, *call) for call, _ in last_calls] == [result for _, result in last_calls]
            assert [bank.balance(name) for name in "abcdef"] == [6] * 6
            watch._source = bank.account._host
            with pytest.raises(WatchLost):
                next(watch)


@pytest.mark.slow
def test_a_watch_notices_that_its_node_has_an_older_store(tmp_path):
    def start(address=LOCAL):
        return Node(Bank(), address, store=tmp_path / "bank.db", limits=UNRECORDED)

    with start() as node:
        address = node.address
        connection = connect(Bank, address)
        bank = connection.start()
        watch = bank.account.watch()
        next(watch)
    shutil.copy(tmp_path / "bank.db", tmp_path / "backup.db")
    with start(address):
        bank.pay("ann", 1)
        assert next(watch).inserted == {("ann", 1)}
    shutil.copy(tmp_path / "backup.db", tmp_path / "bank.db")
    with start(address):
        bank.pay("bob", 1)  # This change gets the number that the watcher already has.
        bank.pay("bob", 1)
        with pytest.raises(WatchLost):
            next(watch)
    connection.stop()


@pytest.mark.slow
@pytest.mark.campaign(size=2)
def test_no_call_or_change_is_lost_or_doubled_when_leaders_are_killed(tmp_path, seeds):
    """Each seed is one kill."""
    is_done = threading.Event()

    def pay(bank, name):
        results = []
        while not is_done.is_set():
            results.append(bank.pay(name, 1))
        return results

    with (
        LocalGroup(f"{services.__file__}:ReplicatedBank", tmp_path / "bank") as group,
        connect(Bank, group.group.address, timeout_s=120) as bank,
        ThreadPoolExecutor(4) as threads,
    ):
        watch = bank.account.watch(name="a")
        next(watch)
        payers = [threads.submit(pay, bank, "a") for _ in range(4)]
        seen = 0

        def follow(upto):
            nonlocal seen
            while seen < upto:
                assert next(watch).inserted == {("a", seen := seen + 1)}

        try:
            for _ in seeds:
                follow(bank.balance("a") + 20)
                leader = min(until(lambda: leaders_of(group.group.address)))
                os.kill(group.servers[leader].process.pid, signal.SIGKILL)
                group.servers[leader].process.wait()
                follow(bank.balance("a") + 20)
                group.launch(leader)
        finally:
            is_done.set()
        results = sorted(result for payer in payers for result in payer.result())
        assert results == list(range(1, bank.balance("a") + 1))
        follow(len(results))
