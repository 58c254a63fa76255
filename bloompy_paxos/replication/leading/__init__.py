"""What only the leader does: it runs ticks for the input of all members, and turns them into an entry of the log.

- `leader.py`: one term, from the takeover on. Begin here.
- `inputs.py`: the input of a member, and its queue. `ticks.py` runs the ticks for it, and `shared_ticks.py` saves some of them.
- `call_records.py`: makes each call take effect once, and get its own reply. `large_replies.py` says which are still on their way.
- `group_clock.py`: the group's time. `idle_timers.py` says which timers need no entry.
"""
