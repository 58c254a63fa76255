"""What people do to a file system in simulation, all at once: each actor works on for itself, and checks what it is told."""

from __future__ import annotations

from functools import partial
from typing import Any

from bloompy.testing.histories import INCONSISTENT, Operation, Recorder, linearizable
from bloompy.testing.histories import Model as Judge
from tests.fs.rules.model import Model, shown
from tests.fs.rules.simulated_cluster import SECONDS, User
from tests.fs.rules.world import World

# -- names


class CheckedUser(User):
    """A user who compares each answer with that of a model."""

    async def compare(self, model: Model, op: str, path: str, *args: Any, leased_since: float | None = None) -> Any:
        """Ask for one thing; the answer must be that of a plain Python file system. Returns the result, None for an error.

        `leased_since` is when a writer asked for its lease. Faults may keep it away for so long that the NameNode closes its file.
        """
        code, result = await self.ask(op, path, *args)
        if code == "EBADF" and leased_since is not None and self.sim.now - leased_since > SECONDS["hard_limit_s"]:
            model.outcome("recover", path, ())
        new_id = result[op == "append" and result[1] > 0] if not code and op in ("create", "addchunk", "append") else 0
        expected = model.outcome(op, path, tuple(args), new_id, result, self.identity)
        assert (code, shown(op, result) if not code else None) == expected, f"{op} {path} {args}: {code} {result}, and not {expected}"
        return None if code else result


async def names(world: World, home: str, count: int = 16) -> None:
    """Whatever a client does below a directory of its own, it is told what a plain Python file system would tell, and so is another user."""
    sim, model = world.sim, Model()
    client = CheckedUser(world)
    ann = CheckedUser(world, "ann", ("lab",))
    for path in (home, f"{home}/a", f"{home}/b"):
        await client.compare(model, "mkdir", path)
    await client.compare(model, "chmod", home, 0o777)
    for _ in sim.operations(count, int):
        known = {path: is_dir for path, (is_dir, *_) in model.tree().items() if path.startswith(home)} or {home: True}
        files = [path for path, is_dir in known.items() if not is_dir]
        directory = sim.choose([path for path, is_dir in known.items() if is_dir] or [home])
        path, other = (sim.choose([*known, *(f"{directory}/{name}" for name in "abc")]) for _ in range(2))
        if sim.chance(0.4) or not files:
            await put(world, client, model, f"{directory}/{sim.choose('abcd')}")
        elif sim.chance(0.3):
            await append(world, client, model, sim.choose(files))
        else:
            request = sim.choose((
                ("mkdir", path), ("rm", path, sim.chance(0.3)), ("rename", path, other, sim.chance(0.5), sim.chance(0.5)),
                ("rename", sim.choose(files), directory, True, True), ("setrep", sim.choose(files), 2), ("truncate", sim.choose(files), 7),
                ("chmod", path, sim.choose((0o777, 0o755, 0o700))), ("chown", path, sim.choose(("ann", "ben")), "lab"),
                ("stat", path), ("exists", path), ("ls", path, "", 10), ("chunks", sim.choose(files), 0, 5),
            ))  # fmt: skip
            await (ann if sim.chance(0.2) else client).compare(model, *request)
    expected = {path: told for path, told in model.tree().items() if path.startswith(home)}
    world.at_the_end.append(lambda: world.tree(home) == expected)


async def put(world: World, client: CheckedUser, model: Model, path: str) -> None:
    """Write a file of one chunk; it may go elsewhere meanwhile, or be given up."""
    sim = world.sim
    await client.compare(model, "create", path, sim.choose((1, 2, 3)))
    answer = await client.compare(model, "addchunk", path, "h", ())
    if answer is None:
        return
    chunk, chain = answer
    stored = await client.store(chain, chunk, bytes(range(20)))
    if sim.chance(0.2) and (there := await client.compare(model, "rename", path, path.rpartition("/")[0] + "/e", False, True)):
        path = there[0]
    if stored and sim.chance(0.9):
        await client.compare(model, "commit", path, chunk, 20, stored)
    else:
        await client.compare(model, "abandon", path, chunk)


async def append(world: World, client: CheckedUser, model: Model, path: str) -> None:
    """Go on at the end of a file."""
    asked = world.sim.now
    answer = await client.compare(model, "append", path, "h", ())
    if answer is None:
        return
    lease, chunk, chain, base, length, _ = answer
    stored = await client.store(chain, chunk, bytes(range(5)), base, length) if chunk > 0 else ()
    if stored:
        await client.compare(model, "commit", path, chunk, length + 5, stored, lease, True, leased_since=asked)
    else:
        await client.compare(model, "close", path, lease, leased_since=asked)


async def rival(world: World, name: str, recorder: Recorder) -> None:
    """Several work on the same few names: there is an order in which one file system would have told them the same."""
    sim, client = world.sim, User(world)
    for _ in sim.operations(6, int):
        path, other = (sim.choose(("/a", "/b", "/a/a", "/a/b")) for _ in range(2))
        op, path, *args = sim.choose((
            ("mkdir", path), ("create", path, 2), ("rm", path, True), ("rename", path, other, False, True), ("setrep", path, 3),
            ("exists", path), ("stat", path), ("ls", path, "", 10),
        ))  # fmt: skip
        with recorder.operation(name, op, (path, *args)) as operation:
            code, result = await client.ask(op, path, *args)
            operation.ok(frozen((code, shown(op, result) if not code else None)))


def as_one(recorder: Recorder) -> bool:
    """Whether there is such an order."""
    # In one run, the few random operations may all be about names that do not exist.
    linearizable(recorder.history(), Judge("file system", (), step)).require(allow="no effects")
    return True


def frozen(value: Any) -> Any:
    """A result with tuples for its lists."""
    return tuple(map(frozen, value)) if isinstance(value, list | tuple) else value


def step(before: tuple[Any, ...], operation: Operation) -> Any:
    """One request to a file system of these paths: (path, is it a directory, replication)."""
    files = Model()
    for path, is_dir, replication in before:
        files.outcome("mkdir" if is_dir else "create", path, () if is_dir else (replication,))
    path, *args = operation.argument
    expected = files.outcome(operation.function, path, tuple(args))
    after = tuple(sorted((path, is_dir, replication) for path, (is_dir, replication, _) in files.tree().items() if path != "/"))
    return after if operation.returned(frozen(expected)) else INCONSISTENT


# -- operators


async def operator(world: World) -> None:
    """Disks are balanced, a DataNode comes, all changes stop for a while, and another DataNode leaves."""
    sim, client = world.sim, User(world)

    async def say(op: str, *args: Any) -> None:
        for where in sim.choose((range(len(world.groups)), range(len(world.groups))[::-1])):
            assert (await client.at(where, op, "/", *args))[0] == ""
            await sim.sleep(sim.choose((0.0, 0.05, 0.3)))

    await sim.sleep(1.0)
    await say("balance", 0.05)
    sim.at(sim.now, partial(world.start_datanode, "d4", rack="/a"))
    for _ in range(2):
        await say("safemode", "enter")
        await say("safemode", "leave")
    leaves = sim.choose(("d0", "d1", "d2", "d3"))
    await say("decommission", leaves, True)
    world.left = leaves


async def fill(world: World) -> None:
    """The disks of NameNodes fill up and are cleared, each of them on its own; one that is nearly full takes nothing in."""
    nodes = [node for i in range(len(world.groups)) for node in world.running(i)]
    for _ in range(8):
        for node in nodes:
            if node.up:
                node.disk_room.insert(world.sim.choose(((99, 100), (199, 100), (200, 100), (200, 100))))
        await world.sim.sleep(world.sim.choose((0.05, 0.3)))
    roomy = 0
    while roomy < 5:  # what was measured before may still be decided, as long as faults hold it up
        for node in world.leaders():
            node.disk_room.insert((200, 100))
        await world.sim.sleep(0.1)
        members = [world.sim[name] for group in world.groups for name in group]  # one that was removed hears no more
        is_quiet = world.sim.is_calm and all(node.up and not len(node.full) and not len(node.waiting) for node in members)
        roomy = roomy + 1 if is_quiet else 0


async def damage(world: World) -> None:
    """Disks forget; a whole replica is left somewhere."""
    for _ in range(3):
        await world.sim.sleep(1.0)
        world.sim.at(world.sim.now, world.damage)  # A coroutine may not touch real files.


async def replace(world: World, spare: str) -> None:
    """Another NameNode takes the place of the first one."""
    client, gone = User(world), world.groups[0][0]
    for change in (("add", spare), ("remove", gone)):
        assert (await client.ask("members", "/", *change))[0] == ""
    world.groups = ((*world.groups[0][1:], spare),)


async def topple(world: World) -> None:
    """The time of leaders ends: they crash, or stand still, and do not know later that others went on."""
    for _ in range(3):
        await world.sim.sleep(1.3)
        for node in list(world.leaders()):
            if world.sim.chance(0.6):
                node.pause(1.0)
            else:
                node.crash(down_s=0.5)
