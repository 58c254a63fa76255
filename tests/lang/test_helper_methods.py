"""Helper methods, properties and constants, where random methods do not reach: subclasses, other modules, hidden reads and refusals."""

import functools

import pytest

from bloompy import Bloom, exec_source, interface, module, param, rule, scratch, table
from bloompy.errors import KeyConflict, UnknownColumn, UnsupportedStatement, UsageError


class Shop(Bloom):
    FEE = 1
    stock = table("item -> price")
    offer = scratch("item -> price")

    def discount(self):
        return 0

    def net(self, price):
        return price - self.discount()

    def price(self, item):
        return self.net(self.stock[item].price) + self.FEE

    @rule
    def make_offers(self):
        for s in self.stock:
            self.offer <= (s.item, self.price(s.item))


def offered(shop):
    """Return the price that the rules derive for a lamp, after checking that Python gets the same from the helper."""
    shop.stock.insert(("lamp", 10))
    shop.tick()
    assert shop.offer["lamp"].price == shop.price("lamp")
    return shop.offer["lamp"].price


def test_a_subclass_makes_a_helper_behind_a_plain_one_read_the_state():
    class Sale(Shop):
        def discount(self):
            return 3 * len(self.stock)

    class Branch(Sale):
        pass

    assert (offered(Sale()), offered(Branch()), offered(Shop())) == (8, 8, 11)


def test_super_follows_the_mixins_of_the_last_class():
    class Doubled(Shop):
        def price(self, item):
            return 2 * super().price(item)

    class Taxed:
        def price(self, item):
            return super().price(item) + 100

    class TaxedShop(Taxed, Shop):
        pass

    class Both(Doubled, TaxedShop):
        pass

    assert (offered(Doubled()), offered(Both())) == (22, 222)


def test_a_subclass_replaces_a_constant_by_a_value_a_param_or_a_property():
    class Dear(Shop):
        FEE = 5

    class Chosen(Shop):
        FEE = param(0)

    class Growing(Shop):
        @property
        def FEE(self):
            return 7 * len(self.stock)

    assert (offered(Dear()), offered(Chosen(FEE=6)), offered(Growing())) == (15, 16, 17)


def test_a_changed_constant_counts_from_the_next_tick_and_an_instance_cannot_hide_it(monkeypatch):
    shop = Shop()
    assert offered(shop) == 11
    monkeypatch.setattr(Shop, "FEE", 2)
    assert offered(shop) == 12
    with pytest.raises(UsageError, match="the rules read FEE from the class"):
        shop.FEE = 3


def test_an_inner_module_reads_its_own_constants():
    class Inner(Bloom):
        FEE = 1
        fee = interface.output("amount")

        @rule
        def tell(self):
            self.fee <= (self.FEE,)

    class Outer(Bloom):
        FEE = 2
        inner = module(Inner)
        fees = scratch("inner, outer")

        @rule
        def compare(self):
            self.fees <= ((f.amount, self.FEE) for f in self.inner.fee)

    outer = Outer()
    outer.tick()
    assert outer.fees.rows() == {(1, 2)}


FOREIGN = "s = 5\nclass Foreign(Shop):\n    def price(self, item):\n        return self.stock[item].{} + s\n"


def test_a_helper_of_another_module_keeps_its_globals_and_sees_them_change():
    variables = exec_source(FOREIGN.format("price"), {"Shop": Shop, "__name__": "foreign"})
    shop = variables["Foreign"]()
    assert offered(shop) == 15
    variables["s"] = 6
    assert offered(shop) == 16


def test_a_mistake_in_a_helper_of_another_module_has_its_place_there():
    with pytest.raises(UnknownColumn) as caught:
        exec_source(FOREIGN.format("prize"), {"Shop": Shop, "__name__": "foreign"}, "foreign.py")
    assert (caught.value.filename, caught.value.lineno) == ("foreign.py", 4)


def test_a_property_without_state_may_contain_any_python():
    class Looping(Shop):
        fees = param((1, 2, 3))

        @property
        def FEE(self):
            total = 0
            for fee in self.fees:
                total += fee
            return total

    assert offered(Looping()) == 16


@pytest.mark.parametrize("part", ["stock", "me"])
def test_a_hidden_read_of_the_state_fails_the_tick(part):
    class Sly(Shop):
        def discount(self):
            return len(getattr(self, part))

    with pytest.raises(UsageError, match=f"a helper method reads self.{part} in a way that its rule cannot follow"):
        offered(Sly())


def test_a_helper_that_reads_the_state_only_for_other_callers_stays_a_call():
    class Verbose(Shop):
        def discount(self, explain=False):
            if explain:
                print(self.me, *self.stock)
            return len(self.stock.schema.names)

    assert offered(Verbose()) == 9


def logged(method):
    def wrapper(self):
        return method(self)

    return wrapper


@pytest.mark.parametrize("decorator", [functools.cache, logged])
def test_only_a_helper_without_state_can_have_a_decorator(decorator):
    class Plain(Shop):
        @decorator
        def discount(self):
            return 2

    assert offered(Plain()) == 9
    with pytest.raises(UnsupportedStatement, match="discount reads self.stock, so it cannot have a decorator"):

        class Cached(Shop):
            @decorator
            def discount(self):
                return len(self.stock)


def test_a_helper_with_state_cannot_loop_or_call_itself():
    with pytest.raises(UnsupportedStatement, match="can only assign names, branch, raise and return") as caught:

        class Looping(Shop):
            def discount(self):
                total = 0
                for s in self.stock:
                    total += s.price
                return total

    assert "sum(… for s in self.stock)" in caught.value.hint
    with pytest.raises(UnsupportedStatement, match="cannot call itself"):

        class Recursive(Shop):
            def price(self, item):
                return self.price(self.stock[item].price)


def test_a_statement_calls_the_function_behind_its_names_once_for_each_row():
    calls = []

    def split(number):
        calls.append(number)
        return divmod(number, 10)

    class Digits(Bloom):
        number = interface.input("value")
        digits = table("tens, ones, total")

        @rule
        def take_apart(self):
            for n in self.number:
                tens, ones = split(n.value)
                if tens > ones:
                    self.digits <= (tens, ones, tens + ones)

    program = Digits()
    program.number.insert(42, 17)
    program.tick()
    assert program.digits.rows() == {(4, 2, 6)}
    assert sorted(calls) == [17, 42]


def test_a_dict_with_two_values_for_one_key_fails_the_tick():
    class ByPrice(Shop):
        def discount(self):
            return len({s.price: s.item for s in self.stock})

    shop = ByPrice()
    assert offered(shop) == 10
    shop.stock.insert(("desk", 10))
    with pytest.raises(KeyConflict, match=r"\(10, 'desk'\).*\(10, 'lamp'\)"):
        shop.tick()
