/*
 * Draws the picture of the view Jobs: a column for each TaskTracker, time from top to bottom, and a bar for each attempt.
 * An arrow leads from a slow attempt to the speculative attempt that it caused. In this file, `chart` is the result of `layOutChart`.
 */

/** Draw the headers, the chart and the legend. If there is no job, show the command that runs one. */
function drawJob() {
  if (report.jobTracker === undefined) return [];
  if (!report.job) return section(codeBlock("bloompy mr run wordcount --input notes.txt --output counts"));
  const chart = layOutChart();
  const bars = placeBars(chart);
  const hatch = hatchPattern(
    "hatch",
    7,
    svg("rect", { width: 7, height: 7, fill: "var(--wrong-soft)" }),
    svg("rect", { width: 1.5, height: 7, fill: "var(--wrong)", opacity: 0.45 }),
  );
  // Later layers cover earlier ones.
  const layers = [
    hatch,
    drawTimeGrid(chart),
    drawSharedColumn(chart),
    drawCursor(chart),
    bars.map((bar) => drawBar(chart, bar)),
    bars.map((bar) => drawSpeculationArrow(chart, bar, bars)),
    bars.map((bar) => drawBarLabels(chart, bar)),
  ];
  const height = chart.yOf(timeAtShare(1)) + 16;
  const description = "A column for each TaskTracker, with its attempts over time";
  return [drawHeaders(chart), svg("svg", { width: chart.width, height, role: "group", "aria-label": description }, layers), drawLegend()];
}

/** Work out the columns and the scale. If there are too many TaskTrackers, those without failed, slow or speculative attempts share one. */
function layOutChart() {
  const stage = $("stage");
  const width = stage.clientWidth;
  const columnsWidth = width - GUTTER - 12;
  const notableAttempts = report.attempts.filter(
    (attempt) => attempt.isSpeculative || attempt.state === "FAILED" || slowAttemptOf(attempt),
  );
  const notableTrackers = new Set(notableAttempts.flatMap((attempt) => [attempt.tracker, slowAttemptOf(attempt)?.tracker]));
  const isImportant = (tracker) => tracker === selection.tracker || notableTrackers.has(tracker);
  const { own, shared } = splitColumns(allTrackers(), isImportant, Math.max(2, Math.floor(columnsWidth / 52)), { fillUp: true });
  const columnWidth = columnsWidth / Math.max(1, own.length + (shared.length ? 1 : 0));
  const availableHeight = ((isWideLayout() && stage.clientHeight) || 700) - HEADER_HEIGHT - 64;
  const pixelsPerSecond = Math.max(240, availableHeight) / jobDuration();
  return {
    width,
    /** The TaskTrackers with a column of their own, and those that share the last column. */
    trackers: own,
    sharedTrackers: shared,
    names: trackerNames(),
    columnWidth,
    pixelsPerSecond,
    /** Return the x of the middle of the column with this index. */
    xOf: (index) => GUTTER + columnWidth * (index + 0.5),
    /** Return the y of a time. */
    yOf: (time) => 8 + (time - report.job.start) * pixelsPerSecond,
    /** The attempt to mark as selected, or a false value. */
    markedAttempt: !selection.tracker && shownAttempt(),
  };
}

/**
 * Return a `{attempt, x, y, width, height}` for each attempt that has started, and whose TaskTracker has a column.
 * A column has as many lanes side by side as it needs. Each attempt takes the first lane that is free at its start.
 */
function placeBars({ trackers, columnWidth, yOf }) {
  // For each TaskTracker, this has the time until which each of its lanes is taken.
  const laneEndsByTracker = new Map(trackers.map((tracker) => [tracker, []]));
  const lanes = new Map();
  for (const attempt of report.attempts) {
    const laneEnds = laneEndsByTracker.get(attempt.tracker);
    if (!laneEnds) continue;
    // A small overlap does not need another lane.
    const freeLane = laneEnds.findIndex((end) => end <= attempt.start + jobDuration() / 80);
    const lane = freeLane < 0 ? laneEnds.length : freeLane;
    laneEnds[lane] = attempt.state === "RUNNING" ? Infinity : attempt.end;
    lanes.set(attempt, lane);
  }

  const visibleAttempts = startedAttempts().filter((attempt) => lanes.has(attempt));
  return visibleAttempts.map((attempt) => {
    const laneCount = Math.max(2, laneEndsByTracker.get(attempt.tracker).length);
    const gap = laneCount > 4 ? 1 : 4;
    const width = (columnWidth - 10 - gap * (laneCount - 1)) / laneCount;
    const x = GUTTER + columnWidth * trackers.indexOf(attempt.tracker) + 5 + lanes.get(attempt) * (width + gap);
    // The attempt of another job may have started before the shown job.
    const y = Math.max(yOf(attempt.start), 8);
    const endTime = hasEnded(attempt) ? attempt.end : shownTime();
    return { attempt, x, y, width, height: Math.max(2, yOf(endTime) - y - 2) };
  });
}

/** Return whether an attempt has failed or was killed by the shown time. */
const isWasted = (attempt) => hasEnded(attempt) && attempt.state !== "SUCCEEDED";

/** Return the classes for the bar and the label of an attempt, as `{barClass, labelClass}`. */
function attemptStyle(attempt) {
  if (isWasted(attempt)) return { barClass: "beaten", labelClass: "halo wrong" };
  if (attempt.isSpeculative) return { barClass: "again", labelClass: "back" };
  if (!isOfShownJob(attempt)) return { barClass: "other", labelClass: "halo dim" };
  return { barClass: "", labelClass: "" };
}

/** Return the partial results that an attempt has given by the shown time. */
const partialResultsSoFar = (attempt) => attempt.partialResults.filter(({ time }) => time <= shownTime());

/** Draw the bar of an attempt as a button, with a line across it for each partial result. */
function drawBar({ names, yOf, markedAttempt }, { attempt, x, y, width, height }) {
  const identity = `${taskName(attempt)} of job ${attempt.job}, attempt ${attempt.attemptNumber} on ${names.get(attempt.tracker)}`;
  const ending = hasEnded(attempt) ? `${formatJobTime(attempt.end)}, ${attempt.state.toLowerCase()}` : "now";
  const attributes = {
    class: classes("bar", attemptStyle(attempt).barClass),
    "data-key": `bar:${attempt.key}`,
    role: "button",
    // The Tab key skips the many ordinary attempts.
    tabindex: attempt.isSpeculative || isWasted(attempt) ? 0 : -1,
    "aria-pressed": String(attempt === markedAttempt),
    ...onClickOrEnter(() => selectAttempt(attempt.key)),
  };
  const bar = svg(
    "g",
    attributes,
    svg("title", {}, `${identity}: ${formatJobTime(attempt.start)} to ${ending}`),
    svg("rect", { x, y: y + 1, width: Math.max(1, width), height, rx: Math.min(3, width / 4) }),
  );
  const resultLines = partialResultsSoFar(attempt).map((result) =>
    svg("path", { class: "answer", d: `M${x} ${yOf(result.time)}h${width}` }, svg("title", {}, partialResultText(result))),
  );
  return [bar, resultLines];
}

/** Return the name of an attempt's task for a bar of this width: "map 3", or "m3", or "" if even that does not fit. */
function barText(attempt, width) {
  if (width > 52) return taskName(attempt).replace("reduce", "red.");
  const shortText = `${attempt.kind[0]}${attempt.number}`;
  return LETTER_WIDTH * shortText.length < width + 2 ? shortText : "";
}

/** Draw the texts in a bar where they fit: the share of maps behind each partial result, and the name of the task. */
function drawBarLabels({ yOf }, { attempt, x, y, width, height }) {
  const drawLabel = (topY, text, attributes) =>
    svg("text", { x: x + width / 2, y: topY + 15, "text-anchor": "middle", "pointer-events": "none", ...attributes }, text);
  const results = width > 36 ? partialResultsSoFar(attempt) : [];
  const labels = results.map(({ maps, time }) => drawLabel(yOf(time), `${Math.round((100 * maps) / report.job.maps)} %`));
  const text = barText(attempt, width);
  if (height > 16 && text) {
    const fontWeight = attempt.isSpeculative || isWasted(attempt) ? 700 : 400;
    labels.push(drawLabel(y, text, { class: attemptStyle(attempt).labelClass, "font-weight": fontWeight }));
  }
  return labels;
}

/** Draw an arrow to the bar of a speculative attempt from the bar of the slow attempt. Return null if there is no such bar. */
function drawSpeculationArrow({ yOf }, bar, bars) {
  const slowAttempt = slowAttemptOf(bar.attempt);
  const slowBar = slowAttempt && bars.find(({ attempt }) => attempt === slowAttempt);
  if (!slowBar) return null;
  const direction = bar.x > slowBar.x ? 1 : -1;
  const startX = direction > 0 ? slowBar.x + slowBar.width : slowBar.x;
  const tipX = direction > 0 ? bar.x : bar.x + bar.width;
  const y = yOf(bar.attempt.start) + 5;
  return [
    svg("circle", { cx: startX, cy: y, r: 4, fill: "var(--ask)" }),
    svg("path", { class: "jump", d: `M${startX} ${y}L${tipX - direction * 8} ${y}` }),
    svg("path", { fill: "var(--ask)", d: `M${tipX} ${y}l${-direction * 10} -5v10Z` }),
  ];
}

/** Draw at most six horizontal lines at round times. Leave out a label that the cursor's label would cover. */
function drawTimeGrid({ width, yOf }) {
  const minInterval = jobDuration() / 5;
  const powerOfTen = 10 ** Math.floor(Math.log10(minInterval));
  const interval = [1, 2, 5, 10].map((factor) => factor * powerOfTen).find((seconds) => seconds >= minInterval);
  const elements = [];
  for (let seconds = 0; seconds <= jobDuration(); seconds += interval) {
    const y = yOf(report.job.start + seconds);
    elements.push(svg("line", { x1: GUTTER, x2: width, y1: y, y2: y, stroke: "var(--line)" }));
    if (Math.abs(y - yOf(shownTime())) > 14) {
      elements.push(
        svg("text", { class: "dim", x: GUTTER - 16, y: y + 4, "text-anchor": "end" }, `${formatNumber(+seconds.toPrecision(3))} s`),
      );
    }
  }
  return elements;
}

/** Draw the blue line at the shown time, with its label. */
function drawCursor({ width, yOf }) {
  const y = yOf(shownTime());
  return [
    svg("line", { x1: GUTTER - 8, x2: width, y1: y, y2: y, stroke: "var(--ask)", "stroke-width": 2 }),
    svg("text", { class: "ask", x: GUTTER - 16, y: y + 4, "text-anchor": "end", "font-weight": 700 }, formatJobTime(shownTime())),
  ];
}

/** Draw the shared column as a stack of slices. The width of a slice shows how many attempts ran on those TaskTrackers then. */
function drawSharedColumn({ trackers, sharedTrackers, columnWidth, pixelsPerSecond, xOf }) {
  const sliceCount = 60;
  const attempts = report.attempts.filter((attempt) => sharedTrackers.includes(attempt.tracker));
  const runningCounts = Array.from({ length: sliceCount }, (_, i) => {
    const time = report.job.start + (jobDuration() * (i + 0.5)) / sliceCount;
    return time > shownTime() ? 0 : attempts.filter((attempt) => isRunningAt(attempt, time)).length;
  });
  const maxCount = Math.max(1, ...runningCounts);
  return runningCounts.map((count, i) => {
    if (!count) return null;
    return svg("rect", {
      class: "river",
      x: xOf(trackers.length) - (columnWidth * 0.4 * count) / maxCount,
      y: 8 + (i * jobDuration() * pixelsPerSecond) / sliceCount,
      width: (columnWidth * 0.8 * count) / maxCount,
      height: Math.max(1, (jobDuration() * pixelsPerSecond) / sliceCount - 1),
    });
  });
}

/** Draw the names of the TaskTrackers. A click on the shared column selects its first TaskTracker. */
function drawHeaders({ trackers, sharedTrackers, names, columnWidth, xOf }) {
  const servers = trackers.map((tracker) => ({ name: names.get(tracker), kind: "TaskTracker" }));
  const fittedNames = fitNames(servers, Math.max(3, Math.floor(columnWidth / 8.2)));
  const columns = trackers.map((tracker, i) => ({ name: fittedNames[i], x: xOf(i), tracker }));
  if (sharedTrackers.length) columns.push({ name: `${sharedTrackers.length} more`, x: xOf(trackers.length) });
  return columnHeaders(columns, {
    isSelected: ({ tracker }) => tracker === selection.tracker,
    isDown: ({ tracker }) => tracker !== undefined && !(tracker in report.liveTrackers),
    onSelect: ({ tracker = sharedTrackers[0] }) => selectTracker(tracker),
  });
}

/** Draw the legend of the bars, and say how many attempts the report leaves out. */
function drawLegend() {
  const { job, attempts, attemptCount } = report;
  const barEntry = (className, text) =>
    legendEntry(16, 16, svg("g", { class: `bar ${className}` }, svg("rect", { x: 1, y: 1, width: 14, height: 14, rx: 3 })), text);
  const hasPartialResults = attempts.some((attempt) => attempt.partialResults.length);
  const omittedCount = attemptCount - attempts.filter(isOfShownJob).length;
  return h(
    "div",
    { class: "key" },
    barEntry("", `job ${job.id}`),
    !attempts.every(isOfShownJob) && barEntry("other", "other jobs"),
    barEntry("beaten", "failed or killed"),
    barEntry("again", "speculative attempt"),
    hasPartialResults && legendEntry(16, 16, svg("path", { class: "answer", d: "M1 8h14" }), "partial result"),
    omittedCount > 0 && h("span", {}, `and ${counted(omittedCount, "attempt")} more`),
  );
}

/** Draw the timeline: the curve of how many attempts are running. */
function drawTimelineMarks(xOf) {
  const runningCounts = Array.from({ length: LAST_MOMENT + 1 }, (_, index) => {
    const time = timeAtShare(index / LAST_MOMENT);
    return report.attempts.filter((attempt) => isRunningAt(attempt, time)).length;
  });
  const maxCount = Math.max(1, ...runningCounts);
  const curve = runningCounts.map((count, index) => `L${xOf(index)} ${37 - (32 * count) / maxCount}`).join("");
  return [
    svg("path", { d: `M${xOf(0)} 37${curve}L${xOf(LAST_MOMENT)} 37Z`, fill: "var(--fill)" }),
    svg("text", { class: "dim halo", x: 10, y: 14 }, "attempts"),
  ];
}
