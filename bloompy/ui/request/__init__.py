"""The path of a request over all servers: what it waited for, and why. No program has any tracing code for that.

Read in this order: `served.py` finds the requests in an incident, `causes.py` what a rule waited for, and `doings.py` what a server did
meanwhile. `path.py` follows the answer back to the request with them. `words.py` and `telling.py` say it, and `view.py` answers the page.
"""
