/*
 * Reads the answer of the JobTracker for the view Jobs. Begin with `view.js`.
 *
 * `bloompy_mr/ui/jobs_view.py` builds the answer. The JobTracker may run another version of bloompy than this page, so the answer keeps its
 * short keys and its lists that are read by position. Only this file knows those, and gives them the names below.
 *
 * A report has these fields:
 *
 *   jobTracker     the address of the JobTracker, or undefined if it did not answer.
 *   time           the time of the answer, by the JobTracker's clock.
 *   jobs           the latest jobs, newest first. Each is `{id, name, status, start, end, error, maps, reduces, done}`. `end` is null while
 *                  the job runs, and the last three count its tasks.
 *   job            the job that is shown, or a false value if there is none.
 *   input          what that job reads, as `{path, files, bytes}`, or a false value if that is unknown.
 *   flowSteps      if the job is a step of a flow, the jobs of all its steps. Each also has the names of the collections that it `fills`.
 *   attempts       the attempts of the job, and those of other jobs that ran beside it, by their start. See `readAttempt`.
 *   attemptCount   how many attempts the job had. If there are many, `attempts` has only some.
 *   liveTrackers   an object whose keys are the TaskTrackers that respond.
 *   slowTrackers   each `{tracker, slowdown}` says how many times as long as usual a tracker would have taken for its overtaken attempts.
 *   unaided        `{end}` estimates when the job would have ended without speculative attempts. `end` is null if that is unknown.
 *   slownessRules  the rules that decide that an attempt is too slow, each as `{label, place, text}`.
 *   servers        the names that the view Nodes has for the servers, for `serverNames`.
 */

/** Read the entries of "jobs/now". Only the first entry with an answer counts. */
function readReport(entries) {
  const { node, servers, answer = {} } = entries.find((entry) => entry.answer) || {};
  return {
    jobTracker: node,
    time: answer.time,
    jobs: answer.jobs || [],
    job: answer.job,
    input: answer.input,
    flowSteps: answer.steps || [],
    attempts: (answer.attempts || []).map((attempt) => readAttempt(attempt, answer.job)),
    attemptCount: answer.of || 0,
    liveTrackers: answer.trackers || {},
    slowTrackers: (answer.slower || []).map(([tracker, slowdown]) => ({ tracker, slowdown })),
    unaided: answer.unaided,
    slownessRules: (answer.rules || []).map(([label, place, text]) => ({ label, place, text })),
    servers,
  };
}

/**
 * Read an attempt. It keeps its `job`, `task`, `tracker`, `start`, `end`, `state`, `error` and `progress`, and the time at which it was
 * `asked` for. Its task has a `kind`, "map" or "reduce", and a `number` among the tasks of that kind. The attempt also gets these fields:
 *
 *   key             identifies the attempt among those of all jobs.
 *   attemptNumber   its number among the attempts of its task, from 0.
 *   isSpeculative   it was started because another attempt was slow.
 *   slowness        null, or what the JobTracker knew of that slow attempt then: its `attemptNumber`, its `progress` from 0 to 1, and its
 *                   estimated `remainingSeconds`, which are null if it had made no progress.
 *   partialResults  a `{maps, time}` for each result that a reduce attempt gave before all maps were done.
 */
function readAttempt({ n: attemptNumber, second, slow, early, ...fields }, shownJob) {
  // The JobTracker kills the remaining attempts of a job just after the job's end, where the timeline stops.
  if (fields.job === shownJob.id && fields.end && shownJob.end) fields.end = Math.min(fields.end, shownJob.end);
  let slowness = null;
  if (slow) {
    const [slowAttemptNumber, progress, remainingSeconds] = slow;
    slowness = { attemptNumber: slowAttemptNumber, progress, remainingSeconds };
  }
  return {
    ...fields,
    key: `${fields.job}.${fields.task}.${attemptNumber}`,
    attemptNumber,
    isSpeculative: second,
    slowness,
    partialResults: (early || []).map(([maps, time]) => ({ maps, time })),
  };
}
