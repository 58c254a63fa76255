"""Decides when and where the faults of a campaign happen. Jepsen calls this part of a test its nemesis.

A campaign is a series of runs of one test, each with different faults. Purely random faults are mostly wasted.
A fault at a random time usually hits a mere heartbeat. And if each tick has the same chance of a fault, the fault usually comes in the
run's first second. The nemesis does better, because it sees which rules fire, and what the earlier runs of the campaign did.

Read the modules in this order:

1. `tick_signatures.py` classifies a tick by the rules that fired and the rows that arrived.
2. `campaign_statistics.py` counts the ticks, frames and faults of the runs so far.
3. `fault_timing_weights.py` turns these counts into the likelihood of a fault at each tick.
   `tick_novelty.py` weighs a tick by how new it is to its node in the current run.
4. `fault_plan.py` says what a plan is. `fault_planner.py` plans the next run, in one of the shapes of `fault_shapes.py`.
5. `simulation.py` is a simulation that observes its nodes, and carries out a plan. `triggers.py` decides when each fault is due.
6. `injector.py` begins a fault. `targets.py` chooses its nodes, and `fault_durations.py` its length.
   `declared_timeouts.py` and `timeout_lengths.py` find the timeouts of the program, which some faults must outlast.
7. `outages.py` and `frame_delivery_faults.py` have the classes of the running faults.
   `variation_chooser.py` varies which frames share a tick, and where an fsync falls. `input_styles.py` varies the inputs of a model.
   `cue_source.py` tells a model when to release its generated work.
   `restarted_clients.py` lets old frames reach a client that has restarted, and its servers. `request_ids.py` says which fit.

All faults become ordinary decisions in the run's schedule, so replays and shrinking do not depend on this package.
`python -m tests.bugs` measures how often the nemesis finds realistic bugs.
"""
