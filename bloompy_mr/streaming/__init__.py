"""Jobs whose mappers, combiners and reducers turn lines into lines, as in Hadoop Streaming.

Begin with `work`, which says what a task does. `command` runs another program in a task; `bloompy_mr.mrjob` puts Python methods in the
same places. `properties` knows Hadoop's `-D` options, `keys` splits and sorts lines as they say, and `submitting` starts a job.
"""
