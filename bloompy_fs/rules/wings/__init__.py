"""The features of the full NameNode. Each *wing* is one class in one file, and the server runs them all.

- Metadata: `listings.py` (`ls`, `stat`), `times.py`, `permissions.py`, `directory_totals.py`, `summaries.py`, `quotas.py`.
- Writes that depend on a whole subtree: `tree_permissions.py`, `large_subtrees.py`, `tallies.py`.
- Many writes that wait for each other: `backlog.py`.
- Changing files: `appending.py`, `lengths.py` (`truncate`, `concat`), `clearing.py` (the background work of `rm -r`), `long_files.py`.
- Writers that use the HDFS protocol: `generations.py`, `pipelines.py`, `flushes.py`, `recovery.py`, `open_chunks.py`, `block_ids.py`.
- Moving replicas: `patrol.py`, `balancer.py`.
- Reports for administrators: `members.py`, `shortages.py`, `fsck.py`.
- Emergencies: `fulldisk.py`, `histories.py` (after a restore from a backup).
- For a user's subclass: `extensions.py`, `turns.py` (a tick for each write that it watches), `mistakes.py` (a rule fails one request).
- For a subclass that decides who may do what: `grants.py`.
- Names that a subclass redirects to other paths: `redirects.py`.
- Which partition holds a file: `partition_choice.py`.
- Access to DataNodes with TLS: `tickets.py`, `datanode_key.py`.

Read `../sessions.py` first: all wings use its collections, such as `attempt`, `fault`, `allowed` and `result`.
A wing inherits from the classes whose collections it uses. So most wings need several others.
"""
