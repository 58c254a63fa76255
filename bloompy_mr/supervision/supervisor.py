"""Decides what a JobTracker gives up when a user's rule makes a tick fail.

- If the tick has a client's request, that request fails.
- The report of a TaskTracker, a timer and the consequences of earlier ticks cannot be refused, because they would come again for ever.
  So we search for the statement and the job that make the tick fail. That statement skips that job from then on.
- If no job is at fault, the statement is switched off for some seconds.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import product
from typing import cast

from bloompy import Bloom
from bloompy.base.human_readable_text import printable
from bloompy.base.user_code.ownership import is_our_file
from bloompy.engine.evaluator_protocols import LookaheadEvaluator
from bloompy.engine.machine import Machine
from bloompy.engine.rows.tick_types import PlainRow, TickBatch
from bloompy.engine.supervisor_protocol import Amendment
from bloompy.errors import BloomError, StoreError
from bloompy.errors.private_values import WITHHELD
from bloompy.language.analysis.private_data_flow import user_declares_private
from bloompy.language.analysis.rule_authors import is_users_rule
from bloompy.language.ir.nodes import Collection
from bloompy.runtime.ticks.batch_bisection import InputUnit, split_into_units
from bloompy_mr.rules.extensible.containment import Containment
from bloompy_mr.supervision.guards import SETTLED, SKIPS, WHOLE_STATEMENT, guarded
from bloompy_mr.supervision.trial_ticks import TrialTicks, needed_items
from bloompy_mr.supervision.user_statements import ALL_REQUESTS, requests_read_by_users, statement_name, steering_statements


class JobTrackerSupervisor:
    """The `Supervisor` of a JobTracker of the class `cls`."""

    def __init__(self, cls: type[Bloom]) -> None:
        self._program = program = cls.program_ir
        self.serial_channels = requests_read_by_users(program)
        self._steering = steering_statements(program)
        self._has_secrets = user_declares_private(program, cls)
        # The search prefers earlier rules. Skipping a write keeps the bad row out of its table, so views and invariants stay whole.
        # Skipping a temporary would affect all statements that use it.
        self._rules = sorted(filter(is_users_rule, program.rules), key=lambda rule: {"<=": 1, "=": 2}.get(rule.operator, 0))

    def amend(self, machine: Machine, batch: TickBatch, error: Exception, is_start: bool) -> Amendment | None:
        """Return what to run in place of a failed tick that has at most one input, or None if nothing helps."""
        if isinstance(error, StoreError) or TrialTicks(machine).error_of(batch) is None:
            return None  # No rule is at fault.
        units = split_into_units(batch)
        if not units:
            # A class that cannot even start must say so, while the operator can still go back.
            return self._skip(machine, batch, error, may_switch_off=not is_start)
        [unit] = units
        source = self._program.by_name[unit.collection]
        if source.name in ALL_REQUESTS:
            return self._fail_request(machine, batch, error, unit)
        if source.kind == "periodic":
            return self._skip(machine, batch, error, may_switch_off=_is_ours(source))
        # No job needs a TaskTracker that has not joined yet, so we can refuse it.
        is_joining = source.name == "heartbeat" and unit.row[1] not in machine.evaluator.read("tracker")
        if source.kind == "channel" and _is_ours(source) and not is_joining:
            return self._skip(machine, batch, error, may_switch_off=True)
        return None

    def _fail_request(self, machine: Machine, batch: TickBatch, error: Exception, request: InputUnit) -> Amendment | None:
        trials = TrialTicks(machine)
        _, client, reqid, *_ = request.row
        settled = trials.with_rows(batch, SETTLED, [(request.collection, client, reqid, batch.now, False, self._describe(error))])
        if (other_error := trials.error_of(settled)) is None:
            return Amendment(settled, [(request.collection, request.row, error)])
        # The tick fails without the request, too. We mend that first, and the client sends its request again.
        return self._skip(machine, TickBatch(batch.step, batch.now, batch.rand, batch.changes), other_error, may_switch_off=True)

    def _skip(self, machine: Machine, batch: TickBatch, error: Exception, may_switch_off: bool) -> Amendment | None:
        """Let as few statements as possible skip as few jobs as possible."""
        trials = TrialTicks(machine)

        def amended(errors: dict[tuple[str, int], str]) -> TickBatch:
            rows = [(statement, jobid, batch.now, statement in self._steering, text) for (statement, jobid), text in errors.items()]
            return trials.with_rows(batch, SKIPS, rows)

        def error_with(skips: Iterable[tuple[str, int]]) -> Exception | None:
            return trials.error_of(amended(dict.fromkeys(skips, "")))

        def narrowed(statements: list[str], jobs: list[int]) -> list[tuple[str, int]]:
            statements = needed_items(statements, lambda some: error_with(product(some, jobs)) is None)
            return needed_items(list(product(statements, jobs)), lambda some: error_with(some) is None)

        choices_of_jobs = [self._jobs(machine), [WHOLE_STATEMENT]] if may_switch_off else [self._jobs(machine)]
        for jobs, statements in product(choices_of_jobs, self._suspects(error)):
            if jobs and statements and error_with(product(statements, jobs)) is None:
                skips = narrowed(statements, jobs)
                # Each job gets its own error, which shows when all other jobs are skipped.
                errors = {skip: error_with(other for other in skips if other != skip) or error for skip in skips}
                letters: list[tuple[str, PlainRow, Exception]] = [(SKIPS, skip, own_error) for skip, own_error in errors.items()]
                return Amendment(amended({skip: self._describe(own_error) for skip, own_error in errors.items()}), letters)
        return None

    def _suspects(self, error: Exception) -> list[list[str]]:
        """Return all statements, and then those that the error names. Skipping all may itself fail, as in a division by a count."""
        report = "\n".join([str(error), *getattr(error, "__notes__", ())])
        named_rules = [rule for rule in self._rules if rule.place in report]
        return [list(dict.fromkeys(map(statement_name, rules))) for rules in (self._rules, named_rules)]

    def _jobs(self, machine: Machine) -> list[int]:
        """Return the numbers of all jobs that rules can see. The newest comes first, so it loses if two jobs conflict."""
        evaluator = cast(LookaheadEvaluator, machine.evaluator)
        numbers = {*evaluator.read("job"), *evaluator.waiting().get("job", ())}
        for table in self._program.collections:
            if table.kind == "table" and "jobid" in table.schema.names and not _is_ours(table):
                position = table.schema.names.index("jobid")
                numbers.update(row[position] for row in evaluator.read(table.name).values())
        return sorted((number for number in numbers if type(number) is int and number != WHOLE_STATEMENT), reverse=True)

    def _describe(self, error: Exception) -> str:
        """Return an error as its client sees it. Recordings keep this text, so it must not quote private values."""
        message = error.message if isinstance(error, BloomError) else str(error)
        if self._has_secrets:
            message = WITHHELD
        places = [f", {note}" for note in getattr(error, "__notes__", ()) if note.startswith("in rule ")]
        return printable(f"{type(error).__name__}: {message:.2000}{''.join(places[:1])}")


def _is_ours(collection: Collection) -> bool:
    return is_our_file(collection.span.file)


class Supervised(Containment, stages=[guarded]):
    """The base class of every JobTracker that runs a user's rules."""

    __supervisor__ = JobTrackerSupervisor
