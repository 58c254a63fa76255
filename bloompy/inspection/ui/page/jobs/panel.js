/* The panel of the view Jobs. It shows the attempts of the selected TaskTracker, or those of one task and why an attempt was started. */

/** Create the contents of the panel. */
function jobsPanel() {
  if (!report.job) return [];
  if (selection.tracker) return trackerSections(selection.tracker);
  const attempt = shownAttempt();
  if (attempt) return attemptSections(attempt);
  if (hasJobEnded())
    return [jobErrorSection(), dimSection("The JobTracker lists no attempts. It forgets them some minutes after the end.")];
  const hasTrackers = Object.keys(report.liveTrackers).length > 0;
  return dimSection(hasTrackers ? "No task has started yet." : "There is no TaskTracker. Start one with bloompy mr tasktracker.");
}

/** Show the whole error of a job that has failed by the shown time. Return null if the shown `attempt` has the same error. */
function jobErrorSection(attempt) {
  const hasFailed = hasJobEnded() && report.job.status === "FAILED";
  return hasFailed && !hasFailedJob(attempt) ? titledSection("Why the job failed", null, codeBlock(report.job.error)) : null;
}

/** The headings above the `attemptCells`. */
const ATTEMPT_COLUMNS = ["start", "end", "state", ""];

/** Return the last cells of an attempt's row: its start, its end, its state at the shown time, and whether it is speculative. */
function attemptCells(attempt) {
  // The report has the progress of the present only.
  const showsPresent = selection.timeShare === null && !report.job.end;
  let state = showsPresent ? `${Math.round(100 * attempt.progress)} % done` : "running";
  let end = "";
  if (hasEnded(attempt)) {
    state = attempt.state.toLowerCase();
    end = formatJobTime(attempt.end);
  }
  return [formatJobTime(attempt.start), end, state, attempt.isSpeculative ? "speculative" : ""];
}

/** Show a TaskTracker, with the attempts that have started on it. */
function trackerSections(tracker) {
  const attempts = startedAttempts().filter((attempt) => attempt.tracker === tracker);
  const rows = attempts.map((attempt) => ({ cells: [String(attempt.job), taskName(attempt), ...attemptCells(attempt)], id: attempt.key }));
  const state = `${tracker in report.liveTrackers ? "" : "not responding, "}${counted(attempts.length, "attempt")}`;
  const table = rowTable("attempts", ["job", "task", ...ATTEMPT_COLUMNS], rows, { onSelect: selectAttempt });
  return [
    panelHeader(trackerNames().get(tracker), state),
    section(rows.length ? table : dimParagraph("It has not run any task of this job.")),
    dimSection(tracker),
  ];
}

/** Show an attempt among all attempts of its task, with its error, its partial results, and why it was started. */
function attemptSections(attempt) {
  const names = trackerNames();
  const taskAttempts = startedAttempts().filter((other) => isSameTask(other, attempt));
  const rows = taskAttempts.map((other) => ({
    cells: [String(other.attemptNumber), names.get(other.tracker), ...attemptCells(other)],
    id: other.key,
    bad: hasEndedAs(other, "FAILED"),
  }));
  const partialResults = partialResultsSoFar(attempt).map(partialResultText);
  return [
    panelHeader(taskName(attempt), `job ${attempt.job}, ${counted(rows.length, "attempt")}`),
    section(rowTable("attempts", ["n", "tracker", ...ATTEMPT_COLUMNS], rows, { selected: attempt.key, onSelect: selectAttempt })),
    attempt.error && hasEnded(attempt) ? section(codeBlock(attempt.error)) : null,
    attempt.slowness && section(slownessSentence(attempt)),
    partialResults.length > 0 && section(h("p", {}, `Partial results: ${partialResults.join(", ")}.`)),
    explanationSection(attempt),
    jobErrorSection(attempt),
  ];
}

/** Say how far the slow attempt was when this speculative attempt started. */
function slownessSentence({ start, slowness: { progress, remainingSeconds } }) {
  const subject = `At ${formatJobTime(start)}, the first attempt `;
  if (remainingSeconds === null) return h("p", {}, subject, strong("had made no progress"), ".");
  const doneText = strong(`${Math.round(100 * progress)} % done`);
  const remainingText = strong(`${formatNumber(Math.round(remainingSeconds))} s more`);
  return h("p", {}, subject, "was ", doneText, " and needed about ", remainingText, ".");
}

/** Show why an attempt was started. Without a derivation, a speculative attempt gets the rules that may have caused it. */
function explanationSection(attempt) {
  const { attemptKey, provenance } = attemptExplanation;
  if (attemptKey === attempt.key && provenance?.facts) {
    return titledSection("Why", null, derivationList(provenance, provenance.root, { maxDepth: 3 }));
  }
  if (attempt.slowness) return titledSection("Why", "one of these rules found it too slow", report.slownessRules.map(ruleBlock));
  if (attempt.attemptNumber === 0) return h("p", { class: "part none" }, "The JobTracker starts tasks in order, and this one was next.");
  return null;
}
