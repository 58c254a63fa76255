"""Fits the stored tables to a program that has changed, or rejects the program.

`table_renames.py` matches the stored tables with the declared ones; begin there. `schema_changes.py` compares their columns,
and `field_changes.py` the fields of the classes in these columns.
"""
