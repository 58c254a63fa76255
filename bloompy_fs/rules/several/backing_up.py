"""Copies the states of all partitions for a backup, so that they fit together. No request waits for that, and no lock is taken.

Copies from arbitrary moments would not fit: a file that moves between them would be in both copies, or in neither.
So the partitions take a consistent *cut*, with the markers of Chandy and Lamport, "Distributed Snapshots" (1985):

1. The backup command sends a marker to the coordinator. The marker names one NameNode of each partition as its *source*.
2. A leader that gets a marker puts it into its log. When the source reaches this entry, it keeps an *image* of its state in memory.
3. From that entry on, the coordinator sends a marker to the other partitions with each decision.
4. The command downloads the images. An image that nobody asks for expires.

Each image has all writes that were acknowledged before the command began, because they are earlier in the log.
A participant's marker follows the coordinator's, so its image has each vote and confirmation that the coordinator's image relies on.
It has no later decision, because the marker came with that decision. A crash or a lost message can still separate the two.
So the command checks the images (`servers/partition_backups/cuts.py`), and asks for another cut if they do not fit.

Images may hold transactions that are under way. The restored partitions finish them, as they do after a power cut.
"""

from bloompy import agg, channel, row, rule, scratch, table
from bloompy_fs.common.internal_proposals import OWN
from bloompy_fs.common.own_stalls import running_s
from bloompy_fs.common.subclassing.state_images import copying_state
from bloompy_fs.placement import COORDINATOR
from bloompy_fs.rules.several.lending import Lending
from bloompy_paxos.common.class_features import class_feature, users_classes
from bloompy_paxos.common.snapshot_chunks import piece_of, state_of
from bloompy_paxos.snapshots import RowBoxing

MARKER = "end"
"""The operation of a marker, in the session `OWN`. The entry changes nothing, so it needs no feature."""
CUT_LIFETIME_S = 60.0
"""How long a NameNode remembers a marker, and an image that nobody asks for."""
PIECE_BYTES = 250_000


class BackingUp(Lending, RowBoxing, stages=[classmethod(copying_state)]):
    """Passes markers on, takes images, and sends them in pieces.

    `cut` is a random number from the command. It is also the marker's request number, and so must be above the numbers of all ticks.
    `origin` is the index of the marker in the coordinator's log. It tells apart the copies of a marker that reached this log twice.
    """

    # Asks a partition to log a marker. The command sends 0 as `origin`.
    backup_cut_marker = channel("@address: str, cut: int, origin: int, sources: tuple")
    # The command asks for the rows of an image, from the position `place` on.
    backup_cut_fetch = channel("@address: str, client: str, cut: int, place: int")
    # Some of the `size` rows of the image that was taken at `time`. The next piece begins at `following`.
    # `classes` has the features of the user's classes that the source runs.
    backup_cut_piece = channel("@client: str, cut: int, place: int, partition: int, origin: int, time: float, classes: tuple, "
                               "following: int, size: int, data: bytes")
    # The command no longer needs its image.
    backup_cut_release = channel("@address: str, cut: int")

    # The marker of this cut was decided in an earlier tick, at this time.
    backup_cut_passed = table("cut: int -> origin: int, sources: tuple, time: float")
    # The state of this partition just before the marker.
    backup_cut_image = table("cut: int -> origin: int, time: float, state: tuple")
    # This image was last taken or asked for at this time.
    backup_cut_needed = table("cut: int -> time: float")

    # The marker of this cut is decided in this tick, for the first time.
    backup_cut_reached = scratch("cut -> origin, sources")
    # The coordinator sends this marker in this tick.
    backup_cut_spread = scratch("cut -> origin, sources")
    # This NameNode takes an image in this tick.
    backup_cut_taken = scratch("cut -> origin")
    # The rows of a table for that image. The stage of this class fills it.
    backup_cut_table = scratch("table -> rows")

    def backup_cut_classes(self) -> tuple[str, ...]:
        """Return the features of the user's classes in this program."""
        return tuple(map(class_feature, users_classes(self.__class__)))

    @rule
    def log_backup_markers(self) -> None:
        # The session `OWN` sorts first, so a marker precedes the decision that it arrives with.
        self.proposal <= ((OWN, m.cut, 0, MARKER, "/", agg.argmin((m.origin, m.sources), m.origin)) for m in self.backup_cut_marker
                          if self.leads and m not in self.backup_cut_passed)
        markers = (row(d, cut=d.reqid, origin=origin or d.index, sources=sources) for d in self.decided(session=OWN, op=MARKER)
                   for origin, sources in [d.args] if d.reqid not in self.backup_cut_passed)
        self.backup_cut_reached <= ((m.cut, agg.argmin(m.origin, m.index), agg.argmin(m.sources, m.index)) for m in markers)
        self.backup_cut_passed <+ (row(r, time=self.now) for r in self.backup_cut_reached)
        # A timer deletes old rows, because a table with `ttl_s` would cost something in every tick.
        self.backup_cut_passed <- (p for t in self.retry for p in self.backup_cut_passed
                                   if abs(running_s(self._own_stalls[()], p.time, t.time)) > CUT_LIFETIME_S)

    @rule
    def spread_backup_markers(self) -> None:
        # Send a marker at once, with each decision, and at each retry. All replicas have seen it, so a new leader goes on with that.
        self.backup_cut_spread <= self.backup_cut_reached
        self.backup_cut_spread <= (row(p) for p in self.backup_cut_passed if self.announced or self.retry)
        self.backup_cut_marker <~ (row(s, address=address) for s in self.backup_cut_spread if self.leads and self.partition == COORDINATOR
                                   for p in self.partition_members if p.partition != COORDINATOR for address in p.members)

    @rule
    def keep_backup_images(self) -> None:
        # The entries of this tick change the tables only at its end, so the image has none of them.
        # The only NameNode of a partition is always its source, under whatever name the command knows it.
        self.backup_cut_taken <= (row(r) for r in self.backup_cut_reached
                                  if (self.me in r.sources or self.here(alone=True)) and r not in self.backup_cut_image)
        self.backup_cut_image <+ (row(t, time=self.now, state=state_of({(x.table, x.rows) for x in self.backup_cut_table}))
                                  for t in self.backup_cut_taken)
        self.backup_cut_needed <+- (row(t, time=self.now) for t in self.backup_cut_taken)
        self.backup_cut_needed <+- (row(f, time=self.now) for f in self.backup_cut_fetch if f in self.backup_cut_image)
        self.backup_cut_needed <- (n for t in self.retry for n in self.backup_cut_needed
                                   if abs(running_s(self._own_stalls[()], n.time, t.time)) > CUT_LIFETIME_S)
        self.backup_cut_image <- ((i.cut,) for t in self.retry for i in self.backup_cut_image if i not in self.backup_cut_needed)
        self.backup_cut_image <- ((r.cut,) for r in self.backup_cut_release)

    @rule
    def send_backup_images(self) -> None:
        self.backup_cut_piece <~ (row(f, i, partition=self.partition, classes=self.backup_cut_classes(), following=following, size=size,
                                      data=data)
                                  for f in self.backup_cut_fetch if f.place >= 0 for i in self.backup_cut_image(f)
                                  for following, size, data in [piece_of(i.state, f.place, PIECE_BYTES)])
