"""The parts of `../tcp.py`: single connections, from the handshake to their end.

- `outbound_connection.py` and `inbound_connection.py` are the two ends. Begin here. `tcp_shared_state.py` has what they all share.
- `dialing.py` looks up a peer's name, and connects to one of its addresses.
- `connection_admission.py` limits their number.
- `authentication_handshake.py` checks the secret, and exchanges a `Greeting`. `refusals.py` tells a caller why that has failed.
- `stream_framing.py` splits the stream into frames.
- `return_paths.py` is how a server answers a client without a port.
- `link_watch.py` replaces a connection that has gone silent, with the messages of `link_reports.py`.
- `transfer_progress.py` tells replicas which of their bytes have arrived, and that a slow transfer makes progress.
"""
