/* The state of the view Jobs, and the functions that read it. `answers.js` describes a report. Begin with `view.js`. */

/** The JobTracker's last report with the `askedJob`, or null before the first. Most functions of this view need a report with a `job`. */
let report = null;

/** What the user has selected. */
const selection = {
  /** The id of a job as the URL has it, or undefined for the latest job. */
  job: undefined,
  /** The time to show, as a share of the job's duration from 0 to 1, or null for the end. */
  timeShare: null,
  /** The key of an attempt, or "". */
  attemptKey: "",
  /** The address of a TaskTracker, or "". While one is selected, the panel shows it in place of the attempt. */
  tracker: "",
};

/** Why a speculative attempt was started, as `{attemptKey, provenance}`. `provenance` is null while the answer is pending. */
let attemptExplanation = { attemptKey: "", provenance: null };

/* Time */

/** Return when the job ended, or the time of the report while it runs. */
const jobEnd = () => report.job.end || Math.max(report.time, report.job.start);

/** Return the duration of the job so far, in seconds. It is never 0, so that callers can divide by it. */
const jobDuration = () => Math.max(jobEnd() - report.job.start, 1e-3);

/** Return the time at a share of the job's duration. */
const timeAtShare = (share) => report.job.start + share * jobDuration();

/** Return the time that is shown. */
const shownTime = () => (selection.timeShare === null ? jobEnd() : timeAtShare(selection.timeShare));

/** Format a time as the seconds since the job began. A short job gets one decimal. */
function formatJobTime(time) {
  const seconds = Math.max(0, time - report.job.start);
  return `${jobDuration() < 20 ? seconds.toFixed(1) : formatNumber(Math.round(seconds))} s`;
}

/* Attempts */

/** Return the name of an attempt's task, such as "map 3". */
const taskName = (attempt) => `${attempt.kind} ${attempt.number}`;

/** Return whether an attempt belongs to the shown job. */
const isOfShownJob = (attempt) => attempt.job === report.job.id;

/** Return whether two attempts belong to the same task. */
const isSameTask = (attempt, other) => attempt.job === other.job && attempt.task === other.task;

/** Return whether an attempt has ended by the shown time. */
const hasEnded = (attempt) => attempt.state !== "RUNNING" && attempt.end <= shownTime();

/** Return whether an attempt has ended in this state by the shown time. */
const hasEndedAs = (attempt, state) => hasEnded(attempt) && attempt.state === state;

/** Return whether an attempt runs at a time. */
const isRunningAt = (attempt, time) => attempt.start <= time && (attempt.state === "RUNNING" || attempt.end > time);

/** Return the attempts that have started by the shown time. */
const startedAttempts = () => report.attempts.filter((attempt) => attempt.start <= shownTime());

/** Return the slow attempt for which a speculative attempt was started. Return a false value if the report has none. */
function slowAttemptOf(attempt) {
  const { slowness } = attempt;
  return slowness && report.attempts.find((other) => isSameTask(other, attempt) && other.attemptNumber === slowness.attemptNumber);
}

/** Return whether an attempt has the error that ended the job. `attempt` may be undefined. */
const hasFailedJob = (attempt) => Boolean(attempt?.error) && hasEndedAs(attempt, "FAILED") && report.job.error.endsWith(attempt.error);

/** Return the attempt that the panel shows: the selected one, or else the one that says most about the job. */
function shownAttempt() {
  const started = startedAttempts();
  const ownAttempts = started.filter(isOfShownJob);
  const [latestSpeculative] = ownAttempts.filter((attempt) => attempt.isSpeculative).sort((a, b) => b.start - a.start);
  return (
    started.find((attempt) => attempt.key === selection.attemptKey) ||
    ownAttempts.findLast(hasFailedJob) ||
    latestSpeculative ||
    ownAttempts.find((attempt) => hasEndedAs(attempt, "FAILED")) ||
    ownAttempts[0] ||
    started[0]
  );
}

/** Describe a partial result, such as "from 4 of 8 maps at 35 s". */
const partialResultText = ({ maps, time }) => `from ${formatNumber(maps)} of ${counted(report.job.maps, "map")} at ${formatJobTime(time)}`;

/* TaskTrackers */

/** Return the sorted addresses of the TaskTrackers that respond, or that ran one of the attempts. */
function allTrackers() {
  const addresses = [...Object.keys(report.liveTrackers), ...report.attempts.map((attempt) => attempt.tracker)];
  return [...new Set(addresses)].sort(compareNames);
}

/** Return a Map from the address of each TaskTracker to its name. */
const trackerNames = () => serverNames(allTrackers(), report.servers);
