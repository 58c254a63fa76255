"""Subclasses as a user writes them: in a file of their own, with params, data classes and public names."""

from dataclasses import dataclass

from bloompy import Bloom, channel, param, row, rule, table
from bloompy_fs import DataNode, NameNode, ZonedNameNode


@dataclass(frozen=True)
class Grave:
    """What is remembered of a removed file."""

    epitaph: str


class Graveyard(NameNode, local="tried_here"):
    """Never lets anybody create a directory at the path of a removed one. The error tells the epitaph."""

    epitaph = param("gone")

    # Something at this path was removed.
    buried = table("path: str -> grave: Grave", durable=True)
    # This server has applied a removal.
    tried_here = table("server: str", durable=True)

    @rule
    def bury(self):
        self.buried < +-((a.path, Grave(self.epitaph)) for a in self.allowed(op="rm"))
        self.tried_here < +((self.me,) for a in self.allowed(op="rm"))
        for a in self.attempt(op="mkdir"):
            for b in self.buried(a.path):
                self.fault <= row(a, order=9, code="EACCES")
                self.reason <= row(a, code="EACCES", words=b.grave.epitaph)


class Cemetery(NameNode):
    """Has the table of `Graveyard`, under another name of the class."""

    # Something at this path was removed.
    buried = table("path: str -> grave: Grave", durable=True)


class MediumMessages(Bloom):
    """The message between `LabelledDataNode` and `Tiers`."""

    # This DataNode stores its chunks on this medium.
    medium_report = channel("@nn: str, node: str, medium: str")


class LabelledDataNode(DataNode, MediumMessages):
    """Tells the NameNodes its medium, and remembers each medium that it has had."""

    medium = param("disk")

    # This DataNode has run with this medium.
    had_medium = table("medium: str", durable=True)

    @rule
    def tell_medium(self):
        self.medium_report < ~((n.nn, self.node, self.medium) for b in self.beat for n in self.namenode)
        self.had_medium < +((self.medium,) for b in self.beat if self.medium not in self.had_medium)


class Tiers(ZonedNameNode, MediumMessages):
    """Keeps the files below /hot on SSDs."""

    # A DataNode has reported this medium.
    medium_of = table("node: str, medium: str")

    @rule
    def keep_hot_files_on_ssds(self):
        self.medium_of < +(row(r) for r in self.medium_report)
        self.zone <= ((m.medium, m.node) for m in self.medium_of)
        self.confined <= ((p.fid, "ssd") for p in self.fqpath if p.path == "/hot")


class Both(Graveyard, Tiers):
    """Two extensions that know nothing of each other."""
