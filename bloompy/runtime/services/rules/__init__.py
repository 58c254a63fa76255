"""The rules that all services share: `call_records.py` lets each call take effect once, and `watches.py` reports each change once."""
