"""The plugin hides no mistake in a service, and finds wrong tuples, too."""
# pyright: reportUnusedExpression=false, reportOperatorIssue=false

from offices import Item

from bloompy import Bloom, Row, key, operation, table


class Other(Row):
    name: str = key()


class Shop(Bloom):
    item = table(Item)

    @operation
    def stock(self, name: str, price: int) -> int:
        self.item <+ (name, name)  # error in mypy: type of a column
        self.item <+- (name,)  # error in mypy: too few
        self.item <+ ((i.name, i.name) for i in self.item)  # error in mypy: type of a column
        self.item <+ Other(name)  # error in mypy: another class
        self.item <+ (name, price + name)  # error in mypy: an ordinary operator
        self.item <+ Item(name, name)  # error: type of a field
        self.itme <+ (name, price)  # error: no such collection
        self.item <- (name.uper(),)  # error: no such method
        self.item <- (i.nmae for i in self.item)  # error: no such field
        return name  # error: type of the result

    @operation
    def price(self, name: str) -> int:  # error: not all paths return
        if name in self.item:
            return self.item[name].price

    @operation
    def empty(self) -> int:  # error in mypy: nothing answers
        """No rule replies."""
        ...

    @operation(waits=True)
    def wait(self, name: str) -> int:
        return name  # error: type of the result
