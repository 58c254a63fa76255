"""The searches for failing runs of a simulation: campaigns, lineage-driven fault injection, shrinking and replay.

A test is any function that takes a simulation, so this package does not need pytest. `bloompy.testing.random_faults` and the
pytest plugin build on it; see `docs/pytest.md`.

Where to begin:

- `campaign.py` runs a test with many seeds, until a run fails. `campaign_verdict.py` finds what it has not checked if none does.
- `nemesis/` chooses when and where the faults of a run strike.
- `parallel/` spreads the runs of a long campaign over all cores.
- `running.py` makes a single run, or repeats a run from its replay token. `server_rules.py` notices an outdated token,
  and `shifted_faults.py` helps one of an earlier release.
- `shrinking.py` removes the faults and steps that a failure does not need. The files whose names begin with "shrink_" are its parts.
- `failure_report.py` writes the report of a failing run, and `pages/` shows the run in a browser.
- `lineage/` aims faults at the messages and nodes that a good result depends on.
- `time_travel.py` goes back to any tick of a run.
"""
