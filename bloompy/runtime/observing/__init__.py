"""What a live node measures about itself, and how it answers observers such as `bloompy ui`.

- `self_monitor.py` keeps the history of the node's usage and its log of events. Begin here.
- `introspection.py` answers the questions of observers.
- `health.py` and `disk_watch.py` say whether the node can do its work.
- `incident_triggers.py` saves an incident when something goes wrong.
"""
