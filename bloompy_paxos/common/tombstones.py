"""A *tombstone* is what remains of an expired session, so that a late copy of one of its writes cannot take effect again.

It is a row of the table `session` whose `acked` lies above all answered requests. So the rules that skip an acknowledged request skip the
copy, too. That needs neither a clock nor the client's help. The client's next write makes an ordinary session of the row again.

In place of a time, the column `seen` of a tombstone has `EARLIEST_TIME` minus the number of sessions that have expired so far.
So the index that finds idle sessions also finds the newest and the oldest tombstones, and a write pays for no second index.
"""

TOMBSTONES = "tombstones"
"""The feature with which expired sessions leave tombstones. A group adopts it only when its first session is due to expire."""
EARLIEST_TIME = -1e12
"""No clock shows an earlier time. A lower `seen` marks a tombstone."""
KEPT_TOMBSTONES = 20_000
"""A tombstone stays until so many later sessions have expired. All replicas must agree on this number."""
POSTPONED_SWEEPS = 1_440
"""Until the adoption, only one of so many sweeps takes place. That bounds the sessions if an upgrade never ends."""
