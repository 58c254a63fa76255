"""The sessions and certificate files behind the settings in `../tls.py`.

- `tls_session.py` encrypts one connection.
- `secret_tls.py` is such a session without certificates, whose key is derived from the secret.
- `tls_files.py` reads a directory of certificates, `tls_renewal.py` follows its changes, and `revocations.py` lists withdrawn ones.
"""
