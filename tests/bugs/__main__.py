"""`python -m tests.bugs`: how often a default campaign of 100 runs finds each realistic bug."""

from __future__ import annotations

import argparse
import math
import statistics

from tests.bugs.measuring import DEEP_MODELS, MODELS, NAMES, UNSEEN, UNSEEN_MODELS, measure


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.bugs", description=__doc__)
    parser.add_argument("words", nargs="*", help="only the bugs whose folder or name has one of these words; only a word selects those in deep")
    parser.add_argument("--unseen", action="store_true", help="only the bugs that the search was not tuned on")
    parser.add_argument("--campaigns", type=int, default=10, help="how many campaigns each bug gets")
    parser.add_argument("--first", type=int, default=0, help="the number of the first campaign, for other seeds")
    parser.add_argument("--cpu", type=float, metavar="SECONDS", help="give each campaign this much CPU time, in place of 100 runs")
    parser.add_argument("--repaired", action="store_true", help="run the repaired programs, in which nothing must be found")
    given = parser.parse_args()
    forms = {"sim": UNSEEN if given.unseen else NAMES, "model": UNSEEN_MODELS if given.unseen else MODELS}
    if given.words:
        forms["deep model"] = DEEP_MODELS
    chosen = {form: [name for name in known if not given.words or any(word in name for word in given.words)] for form, known in forms.items()}
    if not any(chosen.values()):
        parser.error(f"no bug has such a name; there are {', '.join(name for known in forms.values() for name in known)}")
    for form, names in chosen.items():
        if names:
            report(form, names, given)


def report(form, names, given):
    """Measure the bugs whose tests have one form, and print their table."""
    print(f"{f'bug in a test of a {form}':<40} {'found':>7} {'median run':>11} {'ms a run':>9}")
    finds = 0
    for name in names:
        found = measure(name, given.campaigns, first=given.first, repaired=given.repaired, cpu_limit_s=given.cpu)
        finds += found.finds
        median = statistics.median(run or math.inf for run in found.first_finds)
        print(f"{name:<40} {found.finds:>3}/{given.campaigns:<3} {median:>11g} {1000 * found.cpu_s / found.runs:>9.0f}", flush=True)
        for error in found.errors if given.repaired else ():
            print(f"    {error}")
    campaigns = len(names) * given.campaigns
    print(f"{finds} of {campaigns} campaigns of {form} tests failed ({finds / campaigns:.0%})")


if __name__ == "__main__":
    main()
