"""Prints the instructions of three kinds of ticks as JSON. `instructions.py` also runs this script with the previous release."""

import json

from benchmarks.operations import Files
from benchmarks.replayed_leader import counted, recorded

if __name__ == "__main__":
    counts = {f"a {operation}, in the rules of a NameNode": count for operation, count in Files(50).counts().items()}
    leader, batches, _ = recorded(outstanding=1, rounds=100)
    counts["a commit, in the rules of the leader"] = counted(leader, batches)
    print(json.dumps({what: count.bytecodes for what, count in counts.items()}))
