"""What the NameNode does for a user's subclass: it shows requests and their outcomes, and takes results, refusals and new requests.

bloompy's own classes pay almost nothing for these rules. A rule is dropped if the catalog shows that it cannot apply, or if nobody reads
its view (`bloompy_fs.common.operation_dispatch`).
"""

from random import Random
from typing import Any, ClassVar
from zlib import crc32

from bloompy import agg, row, rule, scratch
from bloompy.language.declarations.hooks import Hook, hook
from bloompy_fs.common.directory_removal import keeping_condition
from bloompy_fs.common.extension_checks import (
    checked_rewriting,
    errno_name,
    given_arguments,
    plain_arguments,
    verdict_for,
    verdict_without_result,
)
from bloompy_fs.common.internal_proposals import TRANSACTIONS
from bloompy_fs.common.paths import name_of, parent_of
from bloompy_fs.common.permissions import denied_to_all_but_superuser
from bloompy_fs.common.pinned_writes import split_pin
from bloompy_fs.common.session_names import is_bound, user_of
from bloompy_fs.common.upload_names import final_path
from bloompy_fs.rules.sessions import REFUSED
from bloompy_fs.rules.wings.mistakes import Mistakes
from bloompy_fs.rules.wings.permissions import Permissions

NEW_FILE_REPLICAS = 3
"""The replication of the empty file that a write at `NEW_FILE` creates."""
OWN_REQUESTS_PER_TICK = 1_000
"""The leader sends at most this many rows of `own_request` in one tick."""


def not_adopted(op: str) -> str:
    """Return the message for an operation that some replicas may still lack."""
    return f"the operation {op} has to wait until all NameNodes run the class that declares it; restart the others with that program"


def added_path(op: str, path: str, code: str, result: tuple[Any, ...], at_new_files: frozenset[str] = frozenset()) -> str:
    """Return the path that a write with this answer has added for clients to see, or "". `at_new_files` is that of the catalog."""
    if code or op not in ("create", "mkdir", "rename", *at_new_files):
        return ""
    return str(result[0]) if op == "rename" else path


def upload_step(op: str, path: str, args: tuple[Any, ...]) -> tuple[str, str]:
    """Return the operation and the path under which `write_outcome` shows a write to an unfinished file."""
    if op == "rename":
        return "upload", args[0]
    return "cancel_upload" if op == "rm" else op, final_path(path)


def _requests_to_send(requests: frozenset[Any], step: int) -> list[Any]:
    """Return the rows of `own_request` that a tick sends. The choice varies, so that requests which always fail cannot starve others."""
    chosen = Random(step).sample(sorted(requests, key=repr), min(len(requests), OWN_REQUESTS_PER_TICK))
    return sorted(chosen, key=repr)


class ExtensionPoints(Permissions, Mistakes):
    """The collections and the method through which a subclass takes part in all requests."""

    # A subclass sets this if its rules must see all files, for example to limit a subtree. It then refuses to run in partitions.
    NEEDS_ALL_FILES: ClassVar[Hook[bool]] = False

    # A read or write that this tick checks. `arguments` has its arguments by name. `target` is the path that a `create`, `mkdir` or
    # `rename` would add to the tree, the final path of the upload that a `begin` starts, or else "".
    checked_request = scratch("session, reqid -> index, op, path, target, arguments, user, time")
    # A subclass refuses a request that this tick checks, with an errno and a message. A request may have several such rows.
    refused_request = scratch("session, reqid, code, words")
    # A write of a client ends in this tick. `code` is "" or an errno name. Each write appears once, at all replicas of one partition.
    # `target` is the path that it has added, or "". The steps of an upload have its final path, and end with "upload" or "cancel_upload".
    write_outcome = scratch("session, reqid -> index, op, path, target, arguments, user, time, code")
    # A subclass wants the leader to send this request to itself, as the superuser. It may get lost.
    own_request = scratch("op, path, args")

    # The verdict for an allowed request whose rules may derive any value as the result, or none.
    checked_result = scratch("session, reqid -> code, result")
    # What `rewritten` has made of a well-formed request. If that is not a valid request, `code` and `words` say why.
    rewritten_request = scratch("session, reqid -> acked, op, path, args, code, words")
    # A request needs an operation that the group has not adopted yet.
    unadopted_request = scratch("session, reqid, op")

    @hook
    def rewritten(self, op: str, path: str, args: tuple[Any, ...]) -> tuple[str, tuple[Any, ...]]:
        """Return the operation and the arguments that the NameNode carries out in place of a request. Override it in a subclass.

        Only the leader calls this method, before the request goes to the log. So it may read `self.now`, which differs between replicas.
        It may also read tables and their views, which lack the writes that still wait in the log. If `[]` finds no row, that is EINVAL.
        The new request keeps its path and its user, and the client gets its result. A write must stay a write, and a read a read.
        Otherwise, or if the arguments do not fit, the client gets EINVAL.

        ```
        def rewritten(self, op, path, args):
            if op == "setrep":
                return op, (max(args[0], 2),)
            return super().rewritten(op, path, args)
        ```

        Args:
            op, path: the name of the operation, and its path.
            args: its arguments in the order of their declaration, with the optional ones last.
        """
        return op, args

    @rule
    def show_requests_to_subclasses(self) -> None:
        # `Moving` and `Transactions` add what concerns several partitions.
        self.checked_request <= (row(a, target=final_path(a.path) if a.op == "begin" else a.path if a.op in self._ops.making else "",
                                     arguments=self._ops.named_arguments(a.op, a.args),
                                     user=user_of(self.speaker[a].who) or self.superuser.user)
                                 for a in self.attempt if a.op in self._ops.of_clients and a.op != "rename")
        self.checked_request <= (row(a, target=self.goal[a].path, arguments=self._ops.named_arguments(a.op, a.args),
                                     user=user_of(self.speaker[a].who) or self.superuser.user) for a in self.attempt(op="rename"))
        self.write_outcome <= (row(a, op=op, path=path, target=added_path(a.op, a.path, v.code, v.result, self._ops.at_new_files),
                                   code=v.code,
                                   arguments=self._ops.named_arguments(a.op, a.args), user=user_of(a.session) or self.superuser.user)
                               for a in self.attempt if a.op in self._ops.writes and a.session != TRANSACTIONS for v in self.verdict(a)
                               for is_upload in [a.op == "begin" or any(p.fid in self.unfinished for p in self.found(a.path))]
                               for op, path in [upload_step(a.op, a.path, a.args) if is_upload else (a.op, a.path)])

    @rule
    def look_up_targets_of_uploads(self) -> None:
        # A subclass may ask whether the target of a `begin` exists. All replicas must find the same, so it counts as a written path.
        if self._ops.is_extended:
            self.lookup <= ((path, parent_of(path), name_of(path)) for d in self.decree(op="begin") for path in [final_path(d.path)])
            self.writes <= (row(q, path=final_path(q.path), above=parent_of(q.path)) for q in self.rivals(op="begin"))
            self.waiting_write <= (row(w, path=final_path(w.path)) for w in self.waiting if w.op == "begin")

    @rule
    def create_files_for_subclasses(self) -> None:
        self.to_create <= (row(a, replication=NEW_FILE_REPLICAS, chunk_size=0) for a in self.attempt if a.op in self._ops.at_new_files)

    @rule
    def take_refusals_of_subclasses(self) -> None:
        # Classes that know nothing of each other may refuse the same request. The first refusal in alphabetical order counts.
        # A request that is not attempted yet may already be in the log, so it must not be refused now.
        first = (row(session=r.session, reqid=r.reqid, error=agg.min((errno_name(r.code), str(r.words))))
                 for r in self.refused_request if r in self.attempt)
        self.fault <= (row(f, order=REFUSED, code=f.error[0]) for f in first)
        self.refusal_words <= (row(f, words=f.error[1]) for f in first)

    @rule
    def check_results_of_subclasses(self) -> None:
        # A result counts only for an allowed request. So rules that forget to ask for that reveal nothing.
        self.withheld <= (row(a) for a in self.attempt if a.op in self._ops.with_checked_result)
        for a in self.allowed:
            if a.op in self._ops.with_checked_result:
                self.checked_result <= (row(a, code=code, result=result) for r in self.result(a)
                                        for code, result in [verdict_for(self._ops, a.op, r.value)])
                if a not in self.result:
                    self.checked_result <= (row(a, code=code, result=result) for code, result in [verdict_without_result(self._ops, a.op)])
                self.verdict <= self.checked_result(a)

    @rule
    def rewrite_requests_for_subclasses(self) -> None:
        if self._ops.rewrites:
            well_formed = (row(r) for r in self.asked if r not in self.answered
                           and not self._ops.request_fault(r.session, r.reqid, r.acked, r.op, r.path, r.args))
            # A retry is rewritten again, perhaps differently. It keeps its number, so only one of its forms is applied.
            self.rewritten_request <= (row(r, op=op, args=keeping_condition(r.op, r.args, op, args), code=code, words=words)
                                       for r in well_formed
                                       for given in [given_arguments(self._ops, r.op, r.args)]
                                       for new in [self.rewritten(r.op, split_pin(r.op, r.path)[0], given)]
                                       for op, args, code, words in [checked_rewriting(self._ops, r.op, r.path, new)])
            # If `rewritten` looks up a missing row, the statement above derives nothing. The client must not wait in vain then.
            for r in well_formed:
                if r not in self.rewritten_request:
                    self.unfit <= row(r, order=1, code="EINVAL")
                    self.reason <= row(r, code="EINVAL", words="the NameNode's method `rewritten` has looked up a row that does not exist")
            for w in self.rewritten_request:
                if w.code:
                    self.unfit <= row(w, order=1)
                    self.reason <= row(w)
                if w.op in self._ops.for_superuser and is_bound(w.session, self.superuser.user) and w.op not in self.delegable_operation:
                    self.unfit <= row(w, order=2, code="EACCES")
                    self.reason <= row(w, code="EACCES", words=denied_to_all_but_superuser(w.session))
                if not self.unfit(session=w.session, reqid=w.reqid):
                    self.fresh <= row(w)

    @rule
    def hold_back_new_operations(self) -> None:
        # A replica that lacks a write would stop at its log entry. And the rules of a new class are switched off until its adoption.
        self.unadopted_request <= (row(r) for r in self.asked if r.op in self._ops.needing_features and r not in self.answered
                                   for feature in self._ops.features_of(r.op) if feature in self.unadopted_feature)
        self.unadopted_request <= (row(w) for w in self.rewritten_request if w.op in self._ops.needing_features
                                   for feature in self._ops.features_of(w.op) if feature in self.unadopted_feature)
        self.unfit <= (row(u, order=2, code="EAGAIN") for u in self.unadopted_request)
        self.reason <= (row(u, code="EAGAIN", words=agg.min(not_adopted(u.op))) for u in self.unadopted_request)

    @rule
    def send_requests_of_subclasses(self) -> None:
        # The ticks of a process number its requests, so each ballot needs a session of its own. Nobody waits for the answers.
        # So the requests of a tick acknowledge all earlier ones.
        if self._ops.is_extended:
            wanted = (row(requests=agg.collect_set((o.op, o.path, plain_arguments(self._ops, o.op, o.args)))) for o in self.own_request)
            self.request <~ ((self.me, self.me, f"leader-{crc32(repr(b.ballot).encode())}", first + place, first, op, path, args)
                             for w in wanted for b in self.leads for first in [self.step * OWN_REQUESTS_PER_TICK]
                             for place, (op, path, args) in enumerate(_requests_to_send(w.requests, self.step)))
