"""The rules of MapReduce: the JobTracker, which schedules tasks, and the TaskTracker, which reports on the tasks that it runs.

Begin with the small JobTracker in `boom`. For the full one, read the files in this order:

1. `messages`, `tables`, `relations`: the messages between the nodes, and the JobTracker's tables.
2. `jobs`, `trackers`: the lifecycle of a job, and how the JobTracker knows which TaskTrackers are alive.
3. `windows`, `attempts`: how many tasks a slot gets at once, and the lifecycle of an attempt (one run of a task).
4. `matching`, `queues`, `fcfs`: which waiting task goes to which TaskTracker.
5. `candidates`, `scheduling`, `idle`, `late`, `full_late`, `large_clusters`, `short_jobs`: speculative attempts of slow tasks.
6. `jobtracker`: the classes that combine all of these.
7. `slots`, `catching_up`, `cleaning_slots`, `reused_numbers`, `listing_slots`: the TaskTracker.

`fair`, `capacity`, `delay` and `native` are further scheduling policies. `bloompy_mr.policies` builds a JobTracker from the chosen ones.
`users` checks the permissions of users. `signatures` keeps jobs valid while the cluster changes its secret.
`locations` and `task_bitmaps` tell reduces where the output of maps is.
`outages` retries the tasks whose file system does not answer. `cut_off_trackers` avoids TaskTrackers that can't reach the others.
`receipts` recognizes the resent submissions of retired jobs. `cleanup` removes the hidden directories of ended jobs.
`extensible` has the collections that a user's subclass reads and fills.

Of the rest of `bloompy_mr`, the rules import only `client_protocol`, `job_signing`, `cleanup_orders`, `listing_orders`, `authorization`,
`boom_limits` and `user_values` in `jobs`.
"""
