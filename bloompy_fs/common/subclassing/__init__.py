"""The checks and stages that fit the NameNode's rules to one class, such as a user's subclass.

- `openings.py` lets a subclass take part in a decision. `catalog_folding.py` spares requests the cost of other classes' operations.
- `watched_operations.py` finds the operations that a user's rules react to, and `unguarded_writes.py` warns if they ignore permissions.
- `arriving_tables.py` finds the tables that a moving file may bring along, and `state_images.py` copies all tables for a backup.
- `sharing_stages.py` adapts the classes whose files share chunks.
"""
