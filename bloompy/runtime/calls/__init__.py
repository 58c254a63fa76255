"""Sends rows to nodes and groups, and finds the reply to each call. Nodes and clients share this code.

- Replies: begin with `reply_matching.py`. `pending_call.py` is one waiting call, and `pending_asks.py` has the callers of `Node.ask`.
- Replies that look the same: `call_lines.py` lets their calls take turns, with `line_index.py` and the probes of `call_notices.py`.
- What the receiver's rules say: `reply_verdicts.py` finds that out, `verdict_questions.py` asks for it, and `repeated_calls.py` refuses
  a retry that would count twice.
- Requests that fail: a notice names them by `row_digests.py`, and `call_index.py` finds their calls.
- Sending: `outbox.py` lets rows share frames.
- Overload: begin with `overload_policy.py`. `busy_notices.py` tells a client to wait, and `node_calls.py` then holds its calls back.
- Groups: `group_routing.py` finds a member, and `group_calls.py` lets a call take effect once.
  `call_window.py` limits the calls on their way, and `bulk_repeats.py` keeps large ones from being repeated too early.
"""
