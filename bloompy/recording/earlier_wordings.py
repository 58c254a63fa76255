"""The rule methods of bloompy that had another text in an earlier release, but the same compiled rules.

An entry has the label of a method, and its `text_checksum` and `compiled_checksum` from `reworded_rules.py` in that release. Before you
reword a method, compute both and add an entry. If the compiled rules of a method change, its entry no longer applies.
"""

EARLIER_WORDINGS: list[tuple[str, int, int]] = []
