"""Logs with one planted mistake each. A mistake is a few replacements in the text of `BoomPaxos` or of the manual's Raft."""

import importlib.util
import sys
import warnings
from pathlib import Path

from tests.misleading import misleading_rules_accepted

ROOT = Path(__file__).parents[2]
SOURCES = {"BoomPaxos": ROOT / "bloompy_paxos/rules/boom.py", "Raft": ROOT / "docs/examples/raft.py"}

PAXOS_READ = 'self.requested <= (row(entry=("read", free.ballot, r.id)) for r in self.read)'
RAFT_READ = 'self.requested <= (row(content=("read", r.id)) for r in self.read)'
# Two decisions for a slot may conflict in a table of the log before the program sees the second.
UNSAFE = {"agreement", "no errors", "fresh reads"}
# A Raft with diverged logs may also get stuck.
DIVERGED = UNSAFE | {"progress", "catch-up", "leader"}

# For each mistake: the class, the clauses that it may break first, and pairs of old and new text.
MISTAKES = {
    "half_is_a_majority": ("BoomPaxos", UNSAFE, "2 * count >", "2 * count >="),
    "all_must_vote": ("BoomPaxos", {"progress"}, "2 * count >", "count >="),
    "two_promises_suffice": ("BoomPaxos", UNSAFE, "self.is_majority(len(self.backer))", "len(self.backer) >= 2"),
    "oldest_vote_wins": ("BoomPaxos", UNSAFE, "agg.argmax", "agg.argmin"),
    "votes_are_volatile": ("BoomPaxos", UNSAFE, 'ballot, entry", durable=True', 'ballot, entry"'),
    "votes_lack_fsync": ("BoomPaxos", UNSAFE, 'ballot, entry", durable=True', 'ballot, entry", durable="delayed"'),
    "promises_are_volatile": ("BoomPaxos", UNSAFE, '(0, ""), durable=True', '(0, "")'),
    "position_is_volatile": ("BoomPaxos", {"order"}, "(0, 0), durable=True", "(0, 0)"),
    "promises_are_broken": ("BoomPaxos", UNSAFE, "self.accept(ballot=self.followed.ballot)", "self.accept"),
    "lagging_candidate_wins": ("BoomPaxos", UNSAFE, "self.applied.slot >= p.applied and ", ""),
    "copies_count": ("BoomPaxos", UNSAFE, 'table("ballot, slot, acceptor")', 'table("ballot, slot, acceptor, step")',
                     "self.voter <= (row(a)", "self.voter <= (row(a, step=self.step)"),
    "old_votes_count": ("BoomPaxos", UNSAFE, "(row(a) for a in self.accepted if self.proposal(ballot=a.ballot, slot=a.slot))",
                        "(row(a, ballot=p.ballot) for a in self.accepted for p in self.proposal(slot=a.slot))"),
    "gaps_stay": ("BoomPaxos", {"progress", "catch-up"}, "1, last_slot + 1))", "1, last_slot + 1) if self.inherited(slot=slot))"),
    "no_resend": ("BoomPaxos", {"progress"}, "if not self.voter(ballot=p.ballot, slot=slot, acceptor=member)", "if member == self.me"),
    "no_catch_up": ("BoomPaxos", {"catch-up"}, "self.progress <= (row(h, source=owner(h.ballot)) for h in self.heartbeat)", ""),
    "index_is_slot": ("BoomPaxos", {"order"}, "index=self.applied.commands + 1", "index=d.slot"),
    "own_time": ("BoomPaxos", {"agreement"}, "time=time", "time=self.now"),
    "no_time": ("BoomPaxos", {"validity"}, "time=time", "time=0.0"),
    "wrong_number": ("BoomPaxos", {"validity"}, "number=number", "number=number + 1"),
    "local_reads": ("BoomPaxos", {"fresh reads"}, PAXOS_READ, "self.readable <+ self.read"),
    "no_reads": ("BoomPaxos", {"progress"}, PAXOS_READ, ""),
    "leader_is_secret": ("BoomPaxos", {"leader"}, "owner(p.ballot) != self.me or self.leading", "self.leading"),
    "rule_fails": ("BoomPaxos", {"no errors"}, "last_round + 1", "1 // last_round"),
    "commits_old_terms": ("Raft", DIVERGED, " and self.entry[slot].term == self.current.term", ""),
    "vote_is_volatile": ("Raft", DIVERGED, 'candidate", durable=True', 'candidate"'),
    "term_is_volatile": ("Raft", DIVERGED, '"-> term", default=0, durable=True', '"-> term", default=0'),
    "two_votes_in_a_tick": ("Raft", DIVERGED, 'scratch("-> candidate")', 'scratch("candidate")', "agg.min(r.candidate)", "r.candidate",
                            "term -> candidate", "term, candidate"),
    "longest_log_wins": ("Raft", DIVERGED, "(r.last_term, r.last_slot) >= (self.last.term, self.last.slot)", "r.last_slot >= self.last.slot"),
    "last_term_wins": ("Raft", DIVERGED, "(r.last_term, r.last_slot) >= (self.last.term, self.last.slot)", "r.last_term >= self.last.term"),
    "late_votes_count": ("Raft", DIVERGED, "(row(v) for v in self.vote)", "(row(v, term=self.current.term) for v in self.vote)"),
    "any_entry_fits": ("Raft", DIVERGED, "self.entry[a.prev_slot].term == a.prev_term", "a.prev_slot <= self.last.slot"),
    "commits_unchecked_entries": ("Raft", DIVERGED, "min(f.committed, f.last_slot)", "min(f.committed, max(f.last_slot, self.last.slot))"),
    "late_copy_truncates": ("Raft", DIVERGED, "for m in self.missing for slot in range(m.slot,", "for f in self.fitting for slot in range(f.last_slot + 1,"),
    "settled_leader_reads_locally": ("Raft", {"fresh reads"}, RAFT_READ,
                                     "self.readable <+ (r for r in self.read if self.entry[self.applied.slot].term == self.current.term)"),
}


def variant(folder: Path, name: str, base: str, *texts: str) -> type:
    """Return a copy of a class, in whose file each old text is replaced by the new text that follows it."""
    source = SOURCES[base].read_text(encoding="utf-8")
    for old, new in zip(texts[::2], texts[1::2], strict=True):
        assert source.count(old) == 1, old
        source = source.replace(old, new)
    path = folder / f"log_{name}.py"
    path.write_text(source, encoding="utf-8")
    spec = importlib.util.spec_from_file_location(path.stem, path)
    module = sys.modules[path.stem] = importlib.util.module_from_spec(spec)
    with warnings.catch_warnings(), misleading_rules_accepted():
        if texts:
            warnings.simplefilter("ignore")
        spec.loader.exec_module(module)
    return getattr(module, base)


def wrong_log(folder: Path, mistake: str) -> type:
    """Return the log with one of the `MISTAKES`."""
    base, _, *texts = MISTAKES[mistake]
    return variant(folder, mistake, base, *texts)
