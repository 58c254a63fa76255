"""Lets a simulation *play* the description of a model, so that one test serves both `@random_faults` and `@exhaustive`.

Begin with `search.py`, which has the course of a run. It uses the other files:

- `description.py` is the `model` that the test gets.
- `timetable.py` draws the times of inputs and operations, and `workload.py` carries them out.
- `generated_work.py` draws the work with `times=None`, and `volleys.py` releases it at faults and rare ticks.
- `client_timeouts.py` decides when a client gives up such an operation.
- `input_coverage.py` tells the verdict line what that work has covered.
- `arrival_order.py` notes in which order calls reach a service, which makes their history quick to check.
- `livelocks.py` ends a run whose messages keep causing messages.
- `lost_inputs.py` finds the inputs that a crash has undone, so that they can come again.
- `omissions.py` leaves out inputs, and `assumed_inputs.py` finds the goals that a run then cannot expect.
- `views.py` shows simulated nodes as the view of a model, and `properties.py` checks the properties on that view.
- `permanent_crashes.py` decides which nodes stay down when the faults end.
- `patience.py` decides how long a goal may take, and must last. `timeout_effects.py` finds the timeouts that can change it.
- `deadline.py` waits for a goal during that time, and longer while the run makes progress.
- `run_length.py` decides how long the faults last, and whether the run goes on until a long timeout has ended.
- `tick_budget.py` limits what such waits may cost.
"""
