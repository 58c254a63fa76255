"""The list "What happened": whole stories, made of the notes of all nodes (`bloompy.runtime.diary`) and of what the page's server saw.

A story claims only what is known. Begin with `teller.py`, which takes in the facts. `outages.py` finds when servers were away, `reigns.py`
who led, `spells.py` what programs declare; `telling.py` joins them into stories, with numbers as in `wording.py`.
"""
