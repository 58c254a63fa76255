"""Checks and prepares the syntax tree of a statement, before its query is compiled.

- `known_syntax.py` refuses syntax on which the compiler has not decided, and `unpacking_comprehensions.py` rewrites a form of Python 3.15.
- `statement_operators.py` recognises the operator, and checks that the target accepts it.
- `variable_marks.py` marks the variables that hide a temporary.
"""
