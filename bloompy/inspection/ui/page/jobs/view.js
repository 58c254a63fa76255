/*
 * The view Jobs shows a MapReduce job: when and where each attempt of its tasks ran, and why some tasks were started twice.
 *
 * This file loads the report, and moves the selection. `answers.js` turns the answer of the JobTracker into a report, and `state.js` holds
 * the report and the selection. `headline.js`, `picture.js` and `panel.js` draw.
 */

/** The timeline divides the job's duration evenly into the moments from 0 to this index. */
const LAST_MOMENT = 119;

/** Identifies the contents of the job menu when it was last drawn. */
let jobMenuSignature = "";

/* Loading */

/** Load the report for the selected job. If the shown attempt is speculative, begin to load its explanation. */
async function loadJobs(isFirst) {
  if (isFirst && urlParam("job") !== selection.job)
    Object.assign(selection, { job: urlParam("job"), timeShare: null, attemptKey: "", tracker: "" });
  const askedJob = selection.job;
  const entries = await ask("jobs/now", { job: askedJob });
  // The user may have selected another job meanwhile.
  if (askedJob !== selection.job) return false;
  report = { ...readReport(entries), askedJob };
  drawJobMenu();
  if (!report.job || SAVED_ANSWERS) return;
  const attempt = shownAttempt();
  if (attempt?.isSpeculative && attemptExplanation.attemptKey !== attempt.key) loadExplanation(attempt);
}

/** Ask the JobTracker why it had the row of `slow` that caused a speculative attempt. */
async function loadExplanation({ key, tracker, job, kind, task, asked }) {
  const explanation = { attemptKey: key, provenance: null };
  attemptExplanation = explanation;
  explanation.provenance = await askDerivation(report.jobTracker, "slow", [tracker, job, kind, task], { at: asked });
  if (view === VIEWS.jobs) redraw();
}

/** Load the selection, and draw it. Ignore a failure, which the next poll reports. */
function reload() {
  loadJobs().then(redraw, () => {});
}

/** Draw the menu of jobs in the top bar, if there are several. Replace it only when it changes, since the user may have it open. */
function drawJobMenu() {
  const { jobs, job: shownJob } = report;
  const signature = JSON.stringify([jobs.map(({ id, status }) => [id, status]), shownJob?.id]);
  if (signature === jobMenuSignature && $("which").childNodes.length) return;
  jobMenuSignature = signature;
  const options = jobs.map(({ id, name, status }) =>
    h("option", { value: id, selected: id === shownJob?.id }, `${id} ${clip(printable(name), 24)}, ${status.toLowerCase()}`),
  );
  setChildren(
    $("which"),
    jobs.length > 1 && h("select", { "aria-label": "Job", onchange: (event) => selectJob(event.target.value) }, options),
  );
}

/* The selection */

/** Show the job with this id, at its end. */
function selectJob(id) {
  goToUrl("jobs", { job: id });
}

/** Select the attempt with this key, and draw it. */
function showAttempt(key) {
  selection.attemptKey = key;
  selection.tracker = "";
  redraw();
}

/** Select the attempt with this key, and load its explanation at once. */
function selectAttempt(key) {
  showAttempt(key);
  reload();
}

/** Select the TaskTracker with this address. */
function selectTracker(tracker) {
  selection.tracker = tracker;
  redraw();
}

/** Show the moment with this index. The last moment follows the job while it runs. */
function goToMoment(index) {
  selection.timeShare = index >= LAST_MOMENT ? null : index / LAST_MOMENT;
  redraw();
}

/** Return the label of a moment: the seconds since the job began. */
function momentLabel(index) {
  const isPresentMoment = index === LAST_MOMENT && !report.job.end;
  return `${isPresentMoment ? "now, " : ""}${formatJobTime(timeAtShare(index / LAST_MOMENT))}`;
}

VIEWS.jobs = {
  title: "Jobs",
  load: loadJobs,
  headline: jobsHeadline,
  picture: drawJob,
  panel: jobsPanel,
  momentCount: () => (report?.job ? LAST_MOMENT + 1 : 0),
  momentIndex: () => Math.round((selection.timeShare ?? 1) * LAST_MOMENT),
  goToMoment,
  momentLabel,
  timelineMarks: drawTimelineMarks,
  columns: allTrackers,
  selectedColumn: () => selection.tracker,
  selectColumn: selectTracker,

  /** F selects the first attempt that failed, or else the first that was killed. */
  onKey(key) {
    if (key !== "f") return false;
    const firstEndedAs = (state) => startedAttempts().find((attempt) => isOfShownJob(attempt) && hasEndedAs(attempt, state));
    const wastedAttempt = firstEndedAs("FAILED") || firstEndedAs("KILLED");
    if (wastedAttempt) showAttempt(wastedAttempt.key);
    return true;
  },
};
