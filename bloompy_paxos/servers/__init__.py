"""What a running replica does outside its rules. `../node.py` connects these parts to a `Node`.

- Greetings: `feature_handshake.py` and `quorum_handshake.py` exchange features and quorums. `member_settings.py` compares params and code,
  with `param_checksums.py`. `restore_fencing.py` keeps a restored group apart from the original.
- Stores: `vote_reports.py` and `older_copies.py` stop a replica that starts with an older copy of its store.
- Long work: `keep_alive.py` asks the other replicas to wait.
- Monitoring: `metrics.py` and `replica_health_check.py` report on `MultiPaxos`, and `adapted_health_check.py` on any other log.
"""
