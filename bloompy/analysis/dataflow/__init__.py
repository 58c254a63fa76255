"""The dataflow graph of a program, which `bloompy plot` draws.

`graph.py` builds the graph; begin there. `layered_layout.py` places its vertices, `drawing.py` renders it as SVG, and `text_formats.py`
writes it for mermaid and Graphviz.
"""
