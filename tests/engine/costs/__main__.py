"""Measures forms of query in statements, and counts the measurements that grow faster than their change.

    python -m tests.engine.costs                                        # everything, which takes at least 20 minutes
    python -m tests.engine.costs "not selection" all --statement view   # some forms in some statements
    python -m tests.engine.costs sorted --statement view --verbose      # also prints what the manual allows

It prints each measurement that costs more than docs/evaluation.md allows, and fails if there is one.
"""

import argparse
import sys
from collections import Counter

from tests.engine.costs.cost_table import cost_table, is_allowed
from tests.engine.costs.forms import FORMS
from tests.engine.costs.statements import STATEMENTS
from tests.engine.costs.sweep import measure


def main():
    parser = argparse.ArgumentParser("python -m tests.engine.costs", description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("forms", nargs="*", metavar="FORM", help="a name from forms.py; by default, all forms")
    parser.add_argument("--statement", action="append", choices=STATEMENTS, metavar="NAME", help="a name from statements.py; repeatable")
    parser.add_argument("--verbose", action="store_true", help="print every measurement that grows faster than its change")
    arguments = parser.parse_args()
    if unknown := [name for name in arguments.forms if name not in FORMS]:
        parser.error(f"there is no form {unknown[0]!r}; the forms are {', '.join(map(repr, FORMS))}")
    totals = Counter()
    for name in arguments.forms or FORMS:
        counts = Counter()
        for statement in arguments.statement or STATEMENTS:
            for measurement in measure(FORMS[name], STATEMENTS[statement]):
                is_faster = measurement.degree > measurement.ideal
                is_forbidden = not is_allowed(measurement, cost_table())
                counts.update(measured=1, faster=is_faster, forbidden=is_forbidden)
                if is_forbidden or (is_faster and arguments.verbose):
                    print("   ", measurement, "(not allowed)" if is_forbidden else "(allowed)")
        print(f"{name}: {summary(counts)}", flush=True)
        totals.update(counts)
    print(f"In total, {summary(totals)}.")
    return 1 if totals["forbidden"] else 0


def summary(counts):
    return (
        f"{counts['faster']:,} of {counts['measured']:,} measurements grow faster than the ideal, "
        f"and {counts['forbidden']:,} faster than the manual allows"
    )


if __name__ == "__main__":
    sys.exit(main())
