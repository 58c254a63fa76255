"""Runs jobs that were written for mrjob. Change only their imports, from `mrjob.job` to `bloompy_mr.mrjob.job`, and so on.

`job`, `step`, `protocol`, `compat`, `util` and `py2` have the names that mrjob documents. Most of the class is in `definition`;
`options` is its command line. `runner` runs the steps: `planning` makes a streaming job of each, in which `tasks` calls the methods.
"""
