"""Calls the random servers of `reply_programs.py` without numbers, and judges the replies. Each server runs twice:

- With the right value of `share_reply`, each call gets its reply.
- Without that argument, no call gets a wrong reply. The later calls of a barrier or round fail at once, unless the rules hide the truth,
  and all other calls get their replies.

The exception is a call after a request that was lost or ignored. If the server may answer later, it ends with `AmbiguousReply`.

Calls outside barriers and rounds come at once, time out, get lost, or meet a slow link.
`python -m tests.groups.judge.reply_runs 0 1000` prints a tally of the runs without `share_reply`.
"""

from __future__ import annotations

import logging
import sys
from collections import Counter
from random import Random

from bloompy.errors import AmbiguousReply, CallTimeout, UsageError
from bloompy.sim import Simulation
from bloompy_paxos import replicated
from tests.groups.judge.reply_programs import IGNORED, REFUSED, TOKENS, random_program
from tests.pooled_simulations import POOL

PATIENCE_S = 20.0
AT_ONCE = {"ignores some", "refuses some at once", "a view", "an echo"}
"""A server with only these parts plainly answers in the tick of the request, or never."""


class ReplyRun:
    """One server and its client. `counts` says how many calls were right, were wrong, or failed although they should not."""

    def __init__(self, program, seed, **options):
        self.random = random = Random(f"reply run {seed}")
        self.traits = traits = program.traits
        self.options = options
        self.answers_at_once = set(program.parts) <= AT_ONCE
        self.counts = Counter()
        self.sim = sim = Simulation(seed, trace=False, dead_letters="allow", pool=POOL)
        server = program.names["Server"]
        self.server = sim.add(replicated(server, pulse_s=1.0, election_s=3.0) if "replicated" in traits else server, "server")
        self.client = self.server if "inserted" in traits else sim.add(random.choice([program.names["Wire"], server]), "client")
        if '"server"' in program.text:
            sim.add(program.names["Worker"], "worker")
        self.links = []
        if "inserted" not in traits:
            self.links = [sim.link("client", member.address) for member in getattr(self.server, "members", [self.server])]
            if random.random() < 0.5:
                self.client._host.front.outbox.verdicts_at = None  # This client asks with frames, as a real one does.
        self.tasks = []
        program.names["set_up"](sim, self.server, self.tasks)
        sim.run(for_s=0.95)

    def call(self, token, timeout_s=PATIENCE_S, topic=0):
        request = "lookup" if "twin" in self.traits and self.random.random() < 0.5 else "request"
        row = ("client", topic, token) if "inserted" in self.traits else ("server", "client", topic, token)
        return self.client.call(request, row, reply="reply", timeout_s=timeout_s, **self.options)

    def judge(self, answer, is_right, allowed_errors=()):
        self.sim.run_until(answer.done, 10 * PATIENCE_S)
        try:
            self.counts["right" if is_right(answer.result()) else "wrong"] += 1
        except (CallTimeout, UsageError) as error:
            self.counts["right" if isinstance(error, allowed_errors) else "failed"] += 1

    def play_round(self, topic):
        answers = [self.call(token, 4.0, topic) for token in self.random.sample(TOKENS, 3)]
        if not self.options:
            self.judge_lone_calls(answers)
            return
        self.sim.run_until(lambda: any(answer.done() for answer in answers))
        self.sim.run(for_s=0.02)
        is_together = all(answer.done() for answer in answers)
        result = max(TOKENS) if "max" in self.traits else sum(TOKENS)
        for answer in answers:
            self.judge(answer, lambda reply: is_together and ("bare" in self.traits or reply.result == result))

    def judge_lone_calls(self, answers):
        """Only the first request of a round may leave. It ends with a round of its own, or times out."""
        self.sim.run(for_s=0.1)
        self.counts["failed"] += "hidden" not in self.traits and not all(answer.done() for answer in answers[1:])
        self.judge(answers[0], lambda reply: "bare" in self.traits or reply.result in TOKENS, CallTimeout)
        for answer in answers[1:]:
            self.judge(answer, lambda reply: False, (CallTimeout, UsageError) if "hidden" in self.traits else UsageError)

    def play_with_state(self):
        answers = [self.call(token, 2.0) for token in TOKENS]
        for count, answer in enumerate(answers, 1):
            if "limited" in self.traits:
                self.judge(answer, lambda reply, count=count: count <= 2, CallTimeout if count > 2 else ())
            else:
                self.judge(answer, lambda reply, count=count: reply.result == sum(TOKENS[:count]))

    def play_with_trouble(self):
        random = self.random
        trouble = random.choice(["none", "timeout", "timeout", "slow link", "lost"])
        first = IGNORED if "ignores" in self.traits else 1
        if trouble != "none":
            for link in self.links:
                link.drop = float(trouble == "lost")
                link.latency_s = 0.6 if trouble == "slow link" else link.latency_s
            self.judge(self.call(first, random.choice([0.001, 0.05])), lambda reply: reply.result == first, CallTimeout)
            for link in self.links:
                link.drop = 0.0
        answers = {}
        for token in random.sample([*TOKENS, REFUSED], random.randint(1, 4)):
            answers[token] = self.call(token)
            if pause_s := random.choice([0.0, 0.0, 0.001, 0.2]):
                self.sim.run(for_s=pause_s)
        is_reply_missing = trouble == "lost" or (trouble != "none" and first == IGNORED)
        allowed_errors = AmbiguousReply if is_reply_missing and not self.answers_at_once else ()
        for token, answer in answers.items():
            self.judge(answer, lambda reply, token=token: reply.result == token, allowed_errors)

    def play(self):
        try:
            if "shared" in self.traits:
                self.play_round(0)
                self.play_round(1)
            elif self.traits & {"sum", "limited"}:
                self.play_with_state()
            else:
                self.play_with_trouble()
        finally:
            for task in self.tasks:
                task.cancel()
            self.sim.close()
        return self.counts


def complaint_about(counts):
    """Return what is wrong with a run, or ""."""
    return "a wrong reply" if counts["wrong"] else "a call fails, or fails too late" if counts["failed"] else ""


def judge_replies(seeds):
    """Run the server of each seed with and without `share_reply`, and check both runs."""
    for seed in seeds:
        program = random_program(seed)
        complaint = complaint_about(ReplyRun(program, seed).play())
        assert not complaint, f"seed {seed}: {complaint}\n{program.text}"
        counts = ReplyRun(program, seed, share_reply="shared" in program.traits).play()
        assert counts["wrong"] + counts["failed"] == 0, f"seed {seed}: share_reply does not help\n{program.text}"


def print_tally(seeds):
    tally = Counter()
    texts = set()
    for seed in seeds:
        program = random_program(seed)
        counts = ReplyRun(program, seed).play()
        if complaint := complaint_about(counts):
            print(f"seed {seed}: {complaint}: {', '.join(program.parts)}; {' '.join(sorted(program.traits))}; {dict(counts)}", flush=True)
        texts.add(program.text)
        tally["calls"] += counts["right"] + counts["wrong"] + counts["failed"]
        tally["programs with a wrong reply"] += bool(counts["wrong"])
        tally["programs with a call that fails"] += bool(counts["failed"])
    print(f"{len(seeds)} programs, {len(texts)} different ones", *(f"{count} {name}" for name, count in tally.items()), sep="\n")


if __name__ == "__main__":
    logging.disable(logging.WARNING)
    print_tally(range(int(sys.argv[1]), int(sys.argv[2])))
