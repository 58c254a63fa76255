"""A public import path. The code is in `bloompy/histories/transactions/`."""
