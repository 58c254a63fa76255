"""What a model means: the states of a cluster, and the steps between them. Nothing here searches.

Begin with `state.py`, and then read `state_space.py`.

- One node: `node_automaton.py` caches its transitions, which `step_evaluator.py` computes from the node's `node_parts.py`.
  `local_state.py` and `program_states.py` hold its states, and `local_state_numbering.py` gives equal states the same number.
  `row_forms.py` keeps equal rows of different forms apart, and `cached_look_ahead.py` tries each next state once.
  `input_limits.py`, `input_conditions.py` and `intakes.py` say what a tick can take, and `stimulus_rows.py` turns that into rows.
  `step_ticks.py` says which ticks form a step, and `one_input_ticks.py` does that for a class whose ticks take one input each.
  `footprint_cache.py` shares a step between the states that agree in the rows which `footprints.py` finds for it.
- Messages: `message_routing.py` turns rows into messages.
- Time: `timing.py`, `node_timers.py`, `dense_timers.py` and `message_delays.py`. `clock_durations.py` finds the durations in rules.
- Timeouts without time: `row_timeouts.py` and `aged_times.py`.
- Clients: `client_operations.py` and `event_positions.py`.
- What a model leaves out of real runs: `assumptions.py`.
"""
