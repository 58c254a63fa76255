"""Reads files into columns, and writes columns to files. `reader_dispatch.py` chooses the module for a format; begin there."""
