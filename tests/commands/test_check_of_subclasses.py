"""`bloompy check` on a subclass of one of bloompy's classes."""

from __future__ import annotations

import json

import pytest
from click.testing import CliRunner, Result

from bloompy import channel, rule, table
from bloompy.commands.commands import main
from bloompy.std import LeaseServer
from bloompy_fs import NameNode
from bloompy_fs.extending import SOMETHING, WRITE, per_file, write
from bloompy_mr.rules.relations import Relations
from bloompy_paxos import ReplicatedState
from tests.misleading import misleading_rules_accepted


class Notes(LeaseServer):
    note = channel("@to, text")
    last_note = table("-> text")

    @rule
    def keep_notes(self):
        self.last_note <+- ((n.text,) for n in self.note)


class Ending(Relations):
    """Makes a table grow that an inherited rule negates. In `Relations` itself, nothing fills that table."""

    seen_active = table("jobid")

    @rule
    def end_jobs(self):
        self.over <= ((k.jobid, "KILLED", 0.0, "") for k in self.kill_job)
        self.seen_active <= (j.jobid for j in self.active)


class Colors(NameNode):
    color = per_file("fid: int -> name: str")
    to_paint = write(SOMETHING, needs=WRITE, name=str)

    @rule
    def paint(self):
        self.color <+- ((self.found[t.path].fid, t.name) for t in self.to_paint if t in self.allowed)


with misleading_rules_accepted():  # `bloompy check` must report these mistakes, too.

    class Visits(ReplicatedState, state=("visit",)):
        visit = table("page -> time", durable=True)
        forget = channel("@to, page")

        @rule
        def note_visits(self):
            self.visit <+- ((c.command, self.now) for c in self.command)

        @rule
        def bypass_the_log(self):
            self.visit <- (f.page for f in self.forget)


def check(name: str, *options: str) -> Result:
    return CliRunner().invoke(main, ["check", f"{__name__}:{name}", *options], catch_exceptions=False)


def test_inherited_rules_appear_only_on_request_and_after_the_own() -> None:
    own = check("Notes").stdout
    assert "Notes.keep_notes" in own
    assert "LeaseServer." not in own
    assert "--inherited" in own
    whole = check("Notes", "--inherited").stdout
    assert whole.index("Notes.keep_notes") < whole.index("LeaseServer.")


def test_inherited_points_do_not_fail_the_check_but_rule_out_confluence() -> None:
    result = check("Notes", "--allow", "keep_notes")
    assert result.exit_code == 0
    assert "Confluent" not in result.stdout
    assert check("Notes", "--allow", "keep_notes", "--inherited").exit_code == 1


def test_a_point_that_the_subclass_causes_in_an_inherited_rule_appears() -> None:
    assert "Tables.standing]" in check("Ending").stdout


def test_json_and_our_own_classes_stay_whole() -> None:
    assert {point["rule"].partition(".")[0] for point in json.loads(check("Notes", "--json").stdout)["points"]} == {"Notes", "LeaseServer"}
    assert check("LeaseServer").stdout == check("LeaseServer", "--inherited").stdout


@pytest.mark.slow
def test_a_correct_extension_of_a_server_passes_with_a_short_report() -> None:
    result = check("Colors")
    assert result.exit_code == 0, result.stdout
    assert len(result.stdout.splitlines()) < 12
    assert "bloompy_fs" not in result.stdout
    assert "Partitioning" not in result.stdout


@pytest.mark.slow
def test_an_extension_hears_of_its_own_channels_and_of_the_clock() -> None:
    result = check("Visits")
    assert result.exit_code == 1
    assert "Visits.bypass_the_log]" in result.stdout
    assert "reads self.now   [clock]" in result.stdout
    assert "Visits.note_visits]" not in result.stdout
    assert "Visits.snapshots" not in result.stdout
