"""Makes the clocks and random numbers of Python's standard library follow the simulation, inside its tasks and callbacks.

- `sources.py` holds the time and the random numbers of one event loop.
- `replacements.py` puts simulated functions in the place of those of `time` and `random`, while such a loop runs.
- `datetime_and_uuid.py` does the same for `datetime.now` and the functions of `uuid`, which programs usually import by name.
- `escape_watch.py` reports the calls that these replacements cannot reach.
"""
