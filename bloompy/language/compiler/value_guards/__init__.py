"""Guards rules against two traps of Python's values: the order of a set, and the methods `index` and `count` of a plain tuple.

Most columns have no declared type, so only the running rule can see such a value. The evaluators add the guards when they turn an
expression into code. So the printed rules, and their checksum, do not have them.

- `insertion.py` puts the guards into an expression. Begin there. The guarded code calls the other modules.
- `sorted_sets.py` sorts a set for a loop, for unpacking and for a text.
- `calls.py` does so for the functions of Python's library. `user_functions.py` refuses a user's function that shows the order.
- `tuple_fields.py` reports a method of a tuple that the rule takes for a column.
"""
