"""The data for the Files view of the web page, computed from the tables of a NameNode.

This code runs only when the page asks, so it costs nothing otherwise. The rules do not import it: `NameNode` refers to the view only by
name. Begin with `files_and_replicas_view.py`; `download.py` reads a file for the page,
and each other module computes one part of the view's answer.
"""
