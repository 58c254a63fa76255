/* The headline of the view Jobs: how far the job is or how it ended, what it read, and what its speculative attempts saved. */

/** The headline lists the latest this many steps of a flow, and the shown step. */
const MAX_FLOW_STEPS = 8;

/** The headline names a TaskTracker if it takes at least this many times as long as the others. */
const NOTABLE_SLOWDOWN = 1.5;

/** Format the time since the job began, in minutes and hours if it is long. The spaces do not break. */
function formatElapsed(time) {
  const seconds = Math.round(time - report.job.start);
  const roundedMinutes = Math.round(seconds / 60);
  let text;
  if (seconds < 120) text = formatJobTime(time);
  else if (seconds < 3600) text = `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
  else text = `${Math.floor(roundedMinutes / 60)} h ${roundedMinutes % 60} min`;
  return text.replaceAll(" ", "\u00a0");
}

/** Return whether the job has ended by the shown time. */
const hasJobEnded = () => Boolean(report.job.end) && shownTime() >= report.job.end;

/** Create the headline, the sentences and steps below it, and the figures beside it. */
function jobsHeadline() {
  const { job } = report;
  if (!job) return bareHeadline(report.jobTracker === undefined ? alarming("The JobTracker does not answer") : "There are no jobs yet");
  const speculative = startedAttempts().filter((attempt) => isOfShownJob(attempt) && attempt.isSpeculative);
  const winners = speculative.filter((attempt) => hasEndedAs(attempt, "SUCCEEDED"));

  const isOtherJob = report.askedJob !== undefined && Number(report.askedJob) !== job.id;
  const sentences = [isOtherJob && `There is no job ${report.askedJob}, so this is the latest. `, workSentences()];
  if (hasJobEnded() && job.status !== "SUCCEEDED") {
    const record = /^record: .*/m.exec(job.error)?.[0];
    sentences.unshift(strong(clip(printable(causeOf(job.error)), 300)), record && [h("br"), printable(record)], h("br"));
  } else {
    const savings = savingsSentence(winners);
    const slowTrackers = slowTrackersSentence(speculative);
    if (savings) sentences.push(" ", savings);
    if (slowTrackers) sentences.push(" ", slowTrackers);
  }
  const figures = [
    figure("tasks", formatNumber(job.maps + job.reduces)),
    figure("speculative", String(speculative.length)),
    figure("finished first", String(winners.length)),
  ];
  const heading = h("h1", {}, headingText(), h("small", {}, `job ${job.id}`));
  return [h("div", {}, heading, h("p", {}, sentences), flowStepButtons()), h("div", { class: "aside" }, figures)];
}

/** Return the line of a job's error that says what went wrong. In a traceback, that is the last exception, which notes may follow. */
function causeOf(error) {
  const attemptError = error.replace(/^.*; one error was:\n/, "");
  const lastException = attemptError
    .split(/^(?:The above exception was the direct cause|During handling of the above exception).*$/m)
    .pop();
  // Python draws a margin beside the traceback of an exception group.
  const lines = lastException.split("\n").map((line) => line.replace(/^ {2}[+|] /, ""));
  return lines.find((line) => /^\S/.test(line) && !line.endsWith("Traceback (most recent call last):")) ?? "";
}

/** Return the job as its user knows it: its name, and the last name in the path of its input, such as "wordcount on logs/". */
function jobTitle() {
  const { job, input } = report;
  const name = clip(printable(job.name), 40) || "A job";
  if (!input) return name;
  const pathWithoutServer = input.path.replace(/^\w+:\/\/[^/]*/, "");
  const lastName = pathWithoutServer.match(/[^/]+\/?$/)?.[0];
  return `${name} on ${lastName ? clip(printable(lastName), 40) : counted(input.files, "file")}`;
}

/** Return the heading: how many tasks are done at the shown time, or how the job ended. */
function headingText() {
  const { job, attempts } = report;
  if (!hasJobEnded()) {
    const taskCount = job.maps + job.reduces;
    let doneCount = job.done;
    if (selection.timeShare !== null)
      doneCount = attempts.filter((attempt) => isOfShownJob(attempt) && hasEndedAs(attempt, "SUCCEEDED")).length;
    const progress = `${formatNumber(Math.min(doneCount, taskCount))} of ${counted(taskCount, "task")}`;
    return `${jobTitle()}: ${progress} done after ${formatElapsed(shownTime())}`;
  }
  if (job.status === "SUCCEEDED") return `${jobTitle()} took ${formatElapsed(job.end)}`;
  return [alarming(`${jobTitle()} ${job.status === "FAILED" ? "failed" : "was killed"}`), ` after ${formatElapsed(job.end)}`];
}

/** Say how many tasks the job has, on how many TaskTrackers they ran, and what they read. */
function workSentences() {
  const { job, input, attempts, attemptCount } = report;
  let text = `${counted(job.maps, "map")} and ${counted(job.reduces, "reduce")}`;
  const ownAttempts = startedAttempts().filter(isOfShownJob);
  const trackerCount = new Set(ownAttempts.map((attempt) => attempt.tracker)).size;
  // The number of TaskTrackers may be too low if the report leaves out attempts.
  const hasAllAttempts = attemptCount === attempts.filter(isOfShownJob).length;
  if (trackerCount && hasAllAttempts) text += ` on ${counted(trackerCount, "TaskTracker")}`;
  if (!input) return `${text}.`;

  text += `. Input: ${formatBytes(input.bytes)}`;
  if (input.files > 1) text += ` in ${counted(input.files, "file")}`;
  if (input.path) text += ` ${input.files > 1 ? "below" : "in"} ${printable(clipStart(input.path, 80))}`;
  return `${text}.`;
}

/** Say what speculative attempts saved, or return null if that is little or unknown. `winners` are those that finished first. */
function savingsSentence(winners) {
  if (hasJobEnded() && report.unaided) return unaidedSentence(report.unaided.end);
  // Otherwise, all that is known of the run without them is what the scheduler expected of each slow attempt.
  const expectedEnd = (attempt) => attempt.start + attempt.slowness.remainingSeconds;
  const estimated = winners.filter(({ slowness }) => slowness && slowness.remainingSeconds !== null);
  const [latest] = estimated.sort((a, b) => expectedEnd(b) - expectedEnd(a));
  if (!latest || expectedEnd(latest) - latest.end <= 0.05 * jobDuration()) return null;
  return [
    `Without its speculative attempt, ${taskName(latest)} would have run until about `,
    strong(formatJobTime(expectedEnd(latest))),
    `, not ${formatJobTime(latest.end)}.`,
  ];
}

/** Say how long a finished job would have taken without speculative attempts. `estimatedEnd` is null if that is unknown. */
function unaidedSentence(estimatedEnd) {
  if (estimatedEnd === null) return "Its time without speculative attempts is unknown: an overtaken attempt reported no progress.";
  const savedSeconds = estimatedEnd - report.job.end;
  if (savedSeconds < 0.02 * jobDuration()) return "Without speculative attempts it would have taken about as long (an estimate).";
  return ["Without speculative attempts it would have taken about ", strong(formatElapsed(estimatedEnd)), " (an estimate)."];
}

/** Name the slow TaskTrackers that caused these speculative attempts. Return "" if there are none. */
function slowTrackersSentence(speculative) {
  const hasCausedAttempt = (tracker) => speculative.some((attempt) => slowAttemptOf(attempt)?.tracker === tracker);
  const notable = report.slowTrackers.filter(({ tracker, slowdown }) => slowdown >= NOTABLE_SLOWDOWN && hasCausedAttempt(tracker));
  const clauses = notable.map(({ tracker, slowdown }) => {
    const factor = slowdown < 10 ? +slowdown.toFixed(1) : Math.round(slowdown);
    return `${trackerNames().get(tracker)} takes ${factor} times as long as the others`;
  });
  return clauses.length ? `${clauses.join(", ")}.` : "";
}

/** Return the state of a flow's step: its progress, its duration, or how it failed. */
function stepStateText({ status, start, end, done, maps, reduces }) {
  if (status === "RUNNING") return `${Math.floor((100 * done) / Math.max(1, maps + reduces))} %`;
  return status === "SUCCEEDED" ? formatDuration(end - start) : status.toLowerCase();
}

/** Create a button for each step of the job's flow, which shows that step. Return null if the job is not part of a flow. */
function flowStepButtons() {
  const steps = report.flowSteps;
  if (!steps.length) return null;
  const buttons = steps.map((step, index) => {
    const isShown = step.id === report.job.id;
    if (!isShown && index < steps.length - MAX_FLOW_STEPS) return null;
    const collections = step.fills.join(", ");
    const content = [`${index + 1} ${clip(collections, 40)}`, h("small", {}, stepStateText(step))];
    const attributes = { "aria-pressed": String(isShown), title: `Job ${step.id} fills ${collections}` };
    return button(`step:${step.id}`, content, () => selectJob(step.id), attributes);
  });
  return h("div", { class: "steps", role: "group", "aria-label": "Steps" }, buttons);
}
