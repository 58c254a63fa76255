"""Lets programs in other languages use a service with JSON: over a member's web port, or with `bloompy call`.

The gateway is an ordinary client of `bloompy/runtime/services`, so it needs nothing from the service's rules.

- `web_calls.py` answers the HTTP requests. Begin here.
- `endpoints.py` turns the JSON for an operation or collection into requests of a client, and the responses into JSON.
- `json_forms.py` says how the values of each type look in JSON, and `openapi.py` builds a document from that.
- `idempotency_keys.py` turns a key into the id of a call.
- `problems.py` lists the ways in which a request can fail.
"""
