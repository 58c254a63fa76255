"""`bloompy check` on a subclass of one of bloompy's classes."""

from __future__ import annotations

import json

from click.testing import CliRunner, Result

from bloompy import channel, rule, table
from bloompy.std import LeaseServer
from bloompy.tools.commands import main
from bloompy_mr.rules.relations import Relations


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
    assert "Relations.standing]" in check("Ending").stdout


def test_json_and_our_own_classes_stay_whole() -> None:
    assert {point["rule"].partition(".")[0] for point in json.loads(check("Notes", "--json").stdout)["points"]} == {"Notes", "LeaseServer"}
    assert check("LeaseServer").stdout == check("LeaseServer", "--inherited").stdout
