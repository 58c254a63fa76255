"""Public import paths of the searches. These modules only export; the code is in `bloompy/search/`."""
