"""Equivalence classes of the attributes that must share an encoding.

An attribute is one column of one relation. If a rule compares two attributes, or copies one into the other, then equal values
must become equal integers in both.
The compiler collects the classes, and `encoding_choice.py` chooses one *encoding* for each class: a mapping from values to integers.
"""

from __future__ import annotations

from collections.abc import Iterator

from attrs import define, field

from bloompy.engine.columnar.pipeline_steps import Attribute, Literal


@define
class AttributeClass:
    """A set of attributes that share an encoding, and the demands that the rules make on this encoding.

    Attributes:
        members: the attributes in the class.
        literals: the constants that rules compare with a member, or write into a member.
        numbers: whether rules use the values in arithmetic or in comparisons such as `<`. Then all values must be ints.
        open: whether rules write calculated values into a member. Then the range of the values is not known in advance.
    """

    members: list[Attribute]
    literals: list[Literal] = field(factory=list)
    numbers: bool = False
    open: bool = False


class AttributeClasses:
    """A partition of attributes into classes, as in union-find. The compiler merges classes as it reads the rules.

    Looking up an unknown attribute creates a class that has only this attribute.
    """

    def __init__(self) -> None:
        self._classes: dict[Attribute, AttributeClass] = {}

    def __getitem__(self, attribute: Attribute) -> AttributeClass:
        attribute_class = self._classes.get(attribute)
        if attribute_class is None:
            attribute_class = self._classes[attribute] = AttributeClass([attribute])
        return attribute_class

    def add(self, attribute: Attribute) -> None:
        """Give an attribute a class of its own, unless it already has a class."""
        self[attribute]

    def unite(self, first: Attribute, second: Attribute) -> None:
        """Merge the classes of two attributes, so that both get the same encoding."""
        target = self[first]
        absorbed = self[second]
        if target is absorbed:
            return
        target.members += absorbed.members
        target.literals += absorbed.literals
        target.numbers |= absorbed.numbers
        target.open |= absorbed.open
        self._classes.update(dict.fromkeys(absorbed.members, target))

    def __iter__(self) -> Iterator[AttributeClass]:
        """Iterate over the classes. Each class appears once, however many members it has."""
        return iter({id(attribute_class): attribute_class for attribute_class in self._classes.values()}.values())
