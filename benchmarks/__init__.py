"""Measures bloompy. `catalog.py` lists the benchmarks, and `python -m benchmarks --help` says how to run them.

A *comparison* answers a user's question: bloompy and a peer do the same work. `results.md` shows all comparisons.
A *guard* tells a contributor that a change has made bloompy worse. `.ci/nightly` runs the guards, and nobody saves their figures.

Each benchmark is a module with a function `figures(small)`. The other modules hold programs, inputs and peers.
"""
