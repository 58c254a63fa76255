"""Makes the classes that IPython's `%autoreload` reloads equal to those of a new process. Only a process with a shell imports this.

IPython assumes that a class is no more than its attributes. It patches changed methods and constants into place, overlooks other bases,
and never reloads the files that import a changed one. But a `Bloom` class is compiled once, from all that its statement can see.

- `hook.py`: joins IPython's check for changed files. Begin here.
- `program_files.py`: finds the files that must run again.
- `patchable_edits.py`: tells the edits for which IPython's patch is enough.
- `replaced_classes.py`: puts the new classes into the place of the old ones.
- `redefined_values.py`: stops the instances whose rows no longer fit an enum or a data class, also if a cell has defined it again.
"""
