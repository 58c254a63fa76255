"""`MRJob`, the class from which users' jobs inherit. It extends `MRJobDefinition` with the methods that start a job."""

from __future__ import annotations

import sys
from typing import IO, TYPE_CHECKING

from bloompy_mr.mrjob.job_base_class import MRJobDefinition
from bloompy_mr.mrjob.step import ROLES
from bloompy_mr.mrjob.util import log_to_stream

if TYPE_CHECKING:  # The runner is slow to import, and tasks do not need it.
    from bloompy_mr.mrjob.runner import MRJobRunner


class MRJob(MRJobDefinition):
    """A job as mrjob's documentation describes it. Inherit from this class, and call `run()` at the end of the script.

    For a job with one step, define the methods `mapper(key, value)`, `combiner(key, values)` and `reducer(key, values)`.
    You can also define the other functions of an `MRStep` as methods, such as `mapper_init`. A method such as `mapper_cmd` returns the
    command to run. For several steps, define `steps`.

    Each uppercase attribute has a lowercase method of the same name. Override that method to compute the value.

    These features of mrjob work:

    - `steps`, `*_init`, `*_final`, combiners, `mapper_raw`, `*_cmd`, protocols, counters and status.
    - `*_pre_filter`. A filter runs in a shell, and may end with status 1 if it reports no error, as `grep` does.
    - `SORT_VALUES`. As on Hadoop, it selects two key fields and partitions by the first. The job's own properties override that.
    - `reporter:` lines on `sys.stderr` update counters, and lines on `self.stdout` go to the output.
    - Passthrough and file options, `--cmdenv`, `--output-dir` and `--step-output-dir`. Modules beside the script travel with the job if it
      imports them at the top.
    - `make_runner`, `sandbox`, `--mapper`, `--reducer`, `map_pairs` and the like.

    Lines are as in mrjob's local runners. A CR alone does not end one, a key without a value gets no tab, and a reducer without input may
    write output. These things differ from those runners:

    - Tasks always run in other processes, also with `-r inline`. An exception in a task reaches you as a `StepFailedException` with its
      traceback.
    - Tasks get the class and its globals as a pickle. The script does not run again there, so open connections in `mapper_init`.
    - What a task prints goes to its log, not to the output. The standard error of its subprocesses updates no counters, and does not
      count as progress.
    - `TextProtocol` and `BytesProtocol` refuse a newline in a key or its value, where mrjob would write what looks like two pairs.
    - `ReprProtocol` reads only literals. mrjob also evaluates calls such as `range(0, 3)`.
    - As in Hadoop, a job skips the files of a directory whose names begin with `.` or `_`. Without `SORT_VALUES`, a reducer gets its
      values in any order.
    - A step has one reduce task, unless you set `mapreduce.job.reduces`.

    bloompy ignores these with a warning: `-r hadoop`, `-r emr`, options for their machines, `LIBJARS` and `HADOOP_OUTPUT_FORMAT`.

    It rejects these, and names a remedy: Spark and jar steps, `ARCHIVES`, `HADOOP_INPUT_FORMAT`, `--setup`, `--py-files`, `--conf-path`,
    a `mrjob.conf` without `--no-conf`, your own `run_mapper` or `run_reducer`, `s3://` and `hdfs://`.

    Args:
        args: the command line. The default is `sys.argv[1:]`.

    Attributes:
        INPUT_PROTOCOL, INTERNAL_PROTOCOL, OUTPUT_PROTOCOL: the protocols for the input, intermediate pairs, and the output.
        SORT_VALUES: whether a reducer gets the values of a key in the order of their encoded bytes.
        FILES, DIRS: files and directories that tasks open, relative to the script. With PATH#NAME, tasks find PATH under NAME.
        JOBCONF: Hadoop's properties for all steps.
        PARTITIONER: "KeyFieldBasedPartitioner", with or without its Java package.
        options: the parsed command line.
    """

    @classmethod
    def run(cls) -> None:
        """Create the job from this process's command line, and run it."""
        cls().execute()

    def execute(self) -> None:
        """Run the whole job. With --mapper, --combiner or --reducer, run only that part of the step that --step-num selects."""
        for role in ROLES:
            if getattr(self.options, f"run_{role}"):
                getattr(self, f"run_{role}")(self.options.step_num)
                return
        self.run_job()

    def run_job(self) -> None:
        """Run all steps, and print the output unless it goes to a directory. On failure, print the error and exit with status 1."""
        from bloompy_mr.mrjob.job_script_main import run_as_script

        self.set_up_logging(quiet=self.options.quiet, verbose=self.options.verbose, stream=sys.stderr)
        run_as_script(self, self.make_runner)

    @classmethod
    def set_up_logging(cls, quiet: bool = False, verbose: bool = False, stream: IO[str] | None = None) -> None:
        """Show the messages of the script's logger, `__main__`."""
        if not quiet:
            log_to_stream("__main__", stream, debug=verbose)

    def make_runner(self) -> MRJobRunner:
        """Return an `MRJobRunner`, to run the job from your own program. Use it in a `with` statement."""
        from bloompy_mr.mrjob.runner import MRJobRunner

        return MRJobRunner(self)
