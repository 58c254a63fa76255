"""Describes a program in parts, for `bloompy outline` and `Dataflow.outline`.

- `parts.py` groups the classes of a program into parts, and finds the class that each rule and collection belongs to.
- `usage.py` finds the rules that write and read each collection, and from them what a part offers and needs.
- `report.py` writes the text for a program, part, class, collection or method. `drawing.py` draws the parts.
"""
