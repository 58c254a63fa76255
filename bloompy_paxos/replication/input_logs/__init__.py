"""Reads the stores and snapshots of format 1, whose log has the input of the ticks instead of their effects.

Such a log needs the rules once more. A replica runs its entries until the first `Begin`, and converts its state there. Until the entry
after that has confirmed the result, the replica writes no checkpoint, and so its store keeps the old checkpoint and the whole log.

- `formats.py`: the entries and the checkpoint.
- `replay.py`: runs the entries, and converts the state.
"""
