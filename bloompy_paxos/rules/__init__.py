"""The rules of Paxos: agreement on one value, a replicated log (MultiPaxos), and a state machine on top of that log.

Read the files in this order:

1. `synod`: Paxos for one value, step by step as in Lamport's paper.
2. `log` and `messages`: the interface of a log, and the messages between its replicas.
3. `acceptor`, `proposer`, `learner`, `election`: the core of MultiPaxos. Each class inherits from the class before it.
4. `wings/`: additions that the core does not depend on, such as snapshots and membership changes. `multipaxos` combines them with the core.
5. `state`: the state machine that serves clients through the log. `kvs` builds a key-value store on it.
   `log_adapter` lets both, and the NameNode, run on any other log.
6. `sequencer`: the log of a `replicated` program, whose rules run beside the log instead of inside a state machine.
   `admission` and `sliced_snapshots` are parts of it.

The docstring of each part of MultiPaxos says whether safety or liveness depends on that part.
If safety depends on a part, a mistake in it can make replicas disagree. If only liveness depends on it, a mistake can only delay decisions.
"""
