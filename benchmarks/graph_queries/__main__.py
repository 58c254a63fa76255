"""Runs one contestant, and prints its number of rows and its peak memory: `python -m benchmarks.graph_queries QUERY CONTESTANT SIZE`."""

import sys
from importlib import import_module

from benchmarks.measure import peak_memory_bytes

if __name__ == "__main__":
    query, contestant, size = sys.argv[1:]
    _, rows = import_module(f"benchmarks.graph_queries.{query}").contestants(int(size))[contestant]()
    print(len(rows), peak_memory_bytes())
