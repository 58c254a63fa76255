"""Provenance: the answers to `why` (how was this row derived?) and `why_not` (why is this row missing?).

A running program records only the input of its ticks. Provenance costs nothing more until somebody asks a question. To answer a question,
this package replays the ticks, and then runs the rules backwards from the row in question.

Begin with these modules:

- `why_graph_builder` and `why_not` answer the two questions. The latter uses `attempt_steps`, `absence_reasons` and `impossible_rows`.
- `answers` defines the results. `answer_rendering`, `answer_json` and `page_json` render them. `folding` and `line_wrapping` make
  them easier to read.
- `derivation_search` finds the derivations of one row. It uses `backward_query` to run a single rule backwards.
  `join_lookahead`, `repeated_states` and `match_cache` keep that about as cheap as running the rule forwards.
  `recursion_ranks` and `stepwise_recursion` keep the derivations of recursive rows free of cycles.
- `replay` records and replays ticks, and `timeline` stores the ticks during which each row existed.

There are four smaller helper modules. `multi_node_rules` handles rules that span several nodes: it shows the user's rule instead of the
rules generated from it. `service_calls` does the same for the rules that serve clients.
`row_parser` reads the rows that people type in questions. `wire_json` is the format in which a node sends an
answer to `bloompy ui`.
"""
