"""Temporary: the forms that still cost more than docs/evaluation.md says.

The test fails for a form in this list that already keeps its promise in a view, so remove each one as you fix it.
Once the list is empty, delete this file and its uses.
"""

NOT_YET = {
    "if", "if not", "two tests", "selection", "not selection", "constant selection", "or", "if else",
    "any", "any of a group", "not any", "any of a join",
    "all", "all of a group", "all in", "all any",
    "in list", "in set", "in large set", "not in set",
    "unused loop", "unused loop over a group", "unused join", "loop that only filters",
    "threshold", "threshold of a table",
    "any greater", "none greater in a group", "in list of f", "selection by f",
    "in a row that is replaced",
}
