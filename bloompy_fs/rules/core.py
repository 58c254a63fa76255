"""Keeps an import path of earlier releases. For a NameNode to read and to change, see `bloompy_fs.boom`."""

from bloompy_fs.rules.replication import Replication
from bloompy_fs.rules.wings.listings import Listings


class CoreNameNode(Listings, Replication):
    """The base of the full `NameNode`, with its `ls` and `stat`. No server runs this class."""
