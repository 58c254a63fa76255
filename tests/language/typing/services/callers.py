"""Callers need neither the plugin nor a header."""

from typing import assert_type

from offices import Item, Locks, Office, Shop, Till

from bloompy import connect
from bloompy.errors import CallTimeout


def blocking() -> None:
    with connect(Office, "a:1") as office, connect(Shop, "a:2") as shop:
        assert_type(office.book("Hamlet", 7, buyer="ann"), str)
        assert_type(office.book.within(5)("Hamlet", 7, "ann"), str)
        assert_type(shop.sell("tea", pin=1), Item | None)
        assert_type(shop.locks.acquire("printer", "ann"), int)
        assert_type(shop.item["tea"].price, int)
        assert_type(shop.till.cash, int)
        office.book("Hamlet", "7", "ann")  # error: type of an argument
        office.book("Hamlet", 7, byer="ann")  # error: name of an argument
        office.book("Hamlet", 7)  # error: too few
        office.bok("Hamlet", 7, "ann")  # error: no such operation
        office.book("Hamlet", 7, "ann").uper()  # error: type of the result
        office.book.within("5")  # error: type of the timeout
        office.book.within(5)("Hamlet", "7", "ann")  # error: type of an argument
        shop.locks.acquire("printer", 1)  # error: type of an argument in a module
        shop.locks.aquire("printer", "ann")  # error: no such operation in a module
        for item in shop.item(name="tea"):
            print(item.prize)  # error: no such field
        with shop.item.watch(name="tea") as changes:
            for change in changes:
                assert_type(change.inserted, frozenset[Item])
                print(change.added)  # error: no such field
        assert_type(next(shop.till.watch()).deleted, frozenset[Till])
    connect(Office, "a:1").book("Hamlet", 7, "ann")  # error: this is not the client yet
    assert_type(connect(Office, "a:1").start(), Office)


async def awaiting() -> None:
    async with connect(Locks, "a:1") as locks, connect(Shop, "a:2") as shop:
        try:
            assert_type(await locks.acquire.within(5).aio("printer", owner="ann"), int)
        except CallTimeout as error:
            error.retry()
            await error.retry.aio()
            error.retry("printer")  # error: a retry has the same arguments
            await error.retry.aoi()  # error: no such method
        await locks.release.aio("printer", "1")  # error: type of an argument
        await locks.acquire("printer", "ann")  # error: this blocks
        locks.release.aio("printer", 1)  # error: not awaited
        assert_type((await shop.item.aio(name="tea"))[0], Item)
        assert_type((await shop.till.aio())[0], Till)
        async for change in shop.item.watch():
            assert_type(change.deleted, frozenset[Item])
