/*
 * Draws the space-time diagram of the view Run: a column for each node, and time from top to bottom. `arrows.js` adds the messages.
 *
 * The diagram is a list of lines, from top to bottom. They are evenly spaced, however much time passed between them. The ticks and messages
 * that the selected row rests on get the class "asked", which makes them blue. Whatever follows the selected moment gets the class "later".
 */

/** A column needs this many px. */
const MIN_COLUMN_WIDTH = 84;

/** The width in px of the notes at the right, which say what each moment changed. */
const NOTES_WIDTH = 250;

/** A note has room for this many letters. */
const NOTE_LETTERS = 33;

/** Return the class that fades a moment if it comes after the selected one. */
const fadedIfLater = (index) => index > selectedIndex && "later";

/** Draw the column headers and the diagram. */
function drawDiagram() {
  if (!run.moments.length) return [];
  const stage = $("stage");
  // In a picture of medium width, the notes appear only if they push no node into the shared column.
  const widthForNotes = GUTTER + NOTES_WIDTH + MIN_COLUMN_WIDTH * run.nodes.length;
  const notesWidth = stage.clientWidth > Math.min(760, Math.max(700, widthForNotes)) ? NOTES_WIDTH : 0;
  const causes = causesOfSelectedFact();
  const layout = layOutColumns(stage.clientWidth - GUTTER - notesWidth, causes);
  const width = Math.max(stage.clientWidth, GUTTER + notesWidth + layout.columnWidth * layout.columns.length);

  const lines = diagramLines();
  const height = placeLines(lines, layout.columns, isWideLayout() ? stage.clientHeight - HEADER_HEIGHT : 0);
  momentYs = [];
  for (const line of lines) if (line.isLastOfMoment) momentYs[line.index] = line.y;

  const headers = columnHeaders(layout.columns, {
    isSelected: ({ name }) => name === selectedNode,
    isDown: ({ name }) => name !== layout.sharedName && isDown(name),
    onSelect: ({ name }) => {
      if (name !== layout.sharedName) return selectNode(name);
      showsAllColumns = true;
      redraw();
    },
  });
  const timeJumps = lines.filter((line) => line.pauseSeconds || run.moments[line.index].kind === "gap");
  // Later layers cover earlier ones.
  const layers = [
    drawLineBackgrounds(lines, width, notesWidth),
    layout.columns.map((column) => drawLifeline(column, column.name === layout.sharedName, height)),
    drawLeaderBars(layout.columns, height),
    drawArrows(lines, layout, causes),
    timeJumps.map((line) => layout.columns.map((column) => drawEllipsis(column.x, line.y))),
    run.moments.map((moment, index) => drawMoment(moment, index, layout.xByNode[moment.node], causes)),
    failureIndex() >= 0 && drawFailure(failureIndex(), layout, width),
  ];
  return [headers, svg("svg", { width, height, role: "img", "aria-label": "Space-time diagram" }, layers)];
}

/**
 * Place the columns in `availableWidth` px. If there are too many nodes, the least interesting ones share the last column.
 *
 * Return `{columns, columnWidth, xByNode, sharedName}`. A column is `{name, x}`. `sharedName` is the name of the shared column, such as
 * "+7", or null.
 */
function layOutColumns(availableWidth, causes) {
  const maxColumns = Math.max(3, Math.floor(availableWidth / MIN_COLUMN_WIDTH));
  const isCrowded = run.nodes.length > maxColumns;
  let names = run.nodes;
  let sharedName = null;
  if (isCrowded && !showsAllColumns) {
    const chosen = mostInterestingNodes(maxColumns - 1, causes);
    sharedName = `+${run.nodes.length - chosen.length}`;
    names = [...chosen, sharedName];
  }
  const columnWidth = Math.max(availableWidth / names.length, isCrowded && showsAllColumns ? MIN_COLUMN_WIDTH : 0);
  const columns = names.map((name, i) => ({ name, x: GUTTER + columnWidth * (i + 0.5) }));
  const columnOf = (node) => columns.find((column) => column.name === node) ?? columns.at(-1);
  const xByNode = Object.fromEntries(run.nodes.map((node) => [node, columnOf(node).x]));
  return { columns, columnWidth, xByNode, sharedName };
}

/** Return the `count` nodes that most deserve a column, in the order of the run. */
function mostInterestingNodes(count, causes) {
  const failedNodes = new Set(failureRows().map((row) => row.node));
  // Each criterion outweighs all that follow it.
  const score = (node) =>
    (node === selectedNode) * 1e9 +
    failedNodes.has(node) * 1e8 +
    causes.nodes.has(node) * 1e7 +
    isDown(node, Infinity) * 1e6 +
    isLeader(node, selectedMoment().time) * 1e5 +
    run.moments.filter((moment) => moment.node === node).length;
  const chosen = new Set([...run.nodes].sort((a, b) => score(b) - score(a)).slice(0, count));
  return run.nodes.filter((node) => chosen.has(node));
}

/**
 * Return the lines of the diagram. A tick gets a line for each message that it receives, and any other moment gets one line.
 *
 * Such a line is `{index, arrow, isLastOfMoment}`, where `index` is that of its moment. A long pause gets the line `{pauseSeconds}`.
 */
function diagramLines() {
  const lines = [];
  run.moments.forEach((moment, index) => {
    if (moment.pause_s) lines.push({ pauseSeconds: moment.pause_s });
    const arrivesHere = ({ end, fate, sender, receiver }) =>
      end === index && fate === "arrived" && sender !== receiver && receiver === moment.node;
    const arrivals = moment.kind === "tick" ? run.arrows.filter(arrivesHere) : [];
    if (!arrivals.length) lines.push({ index, isLastOfMoment: true });
    for (const arrow of arrivals) lines.push({ index, arrow, isLastOfMoment: arrow === arrivals.at(-1) });
  });
  return lines;
}

/** Give each line its `height` and the `y` of its centre, and return the height of the diagram. `availableHeight` is 0 for no limit. */
function placeLines(lines, columns, availableHeight) {
  const isFailure = (line) => run.moments[line.index]?.kind === "failure";
  // The line of the failure must hold the rows of one node above each other.
  const rows = failureRows();
  const stackSize = Math.max(1, ...columns.map((column) => rows.filter((row) => row.node === column.name).length));
  const fittingHeight = availableHeight / (lines.length + (lines.some(isFailure) ? stackSize : 0));
  const defaultHeight = lines.length > 20 ? 30 : 44;
  const lineHeight = Math.max(27, Math.min(60, fittingHeight || defaultHeight));
  let bottom = 0;
  for (const line of lines) {
    line.height = isFailure(line) ? Math.max(lineHeight * 2, 40 * stackSize + 16) : lineHeight;
    line.y = bottom + line.height / 2;
    bottom += line.height;
  }
  return Math.max(bottom, availableHeight);
}

/** Draw for each line the area that takes clicks, its time at the left, and its note at the right. */
function drawLineBackgrounds(lines, width, notesWidth) {
  const marginText = (line, className, text) =>
    svg("text", { class: className, x: GUTTER - 16, y: line.y + 4, "text-anchor": "end" }, text);
  const elements = [];
  let previousTime = NaN;
  let previousLabel = "";
  for (const line of lines) {
    if (line.pauseSeconds) {
      elements.push(marginText(line, "dim", `+${+line.pauseSeconds.toPrecision(3)} s`));
      continue;
    }
    const moment = run.moments[line.index];
    const isFailure = moment.kind === "failure";
    const isSelected = line.index === selectedIndex;
    const label = timeLabel(moment.time, previousTime, previousLabel);
    const background = svg(
      "g",
      { class: classes("line", isSelected && "now", fadedIfLater(line.index)), onclick: () => goToMoment(line.index) },
      svg("rect", { class: isFailure ? "band" : "hit", x: 0, y: line.y - line.height / 2, width, height: line.height }),
      label !== previousLabel && marginText(line, isSelected ? "" : "dim", label),
    );
    elements.push(background);
    previousTime = moment.time;
    previousLabel = label;

    const note = momentNote(moment);
    if (notesWidth && line.isLastOfMoment && !isFailure && note) {
      const className = classes(isStop(moment) || moment.kind === "fault" ? "wrong" : "dim", fadedIfLater(line.index));
      const tooltip = svg("title", {}, noteTooltip(moment) || note);
      elements.push(svg("text", { class: className, x: width - notesWidth + 6, y: line.y + 4 }, clip(note, NOTE_LETTERS), tooltip));
    }
  }
  return elements;
}

/** Return the label of a time. If it rounds to the same millisecond as the previous time, add a digit if that makes the label exact. */
function timeLabel(time, previousTime, previousLabel) {
  if (formatTime(time) !== formatTime(previousTime)) return formatTime(time);
  const needsOneMoreDigit = time !== previousTime && time < UNIX_TIME_THRESHOLD && +time.toFixed(4) === +time.toFixed(6);
  return needsOneMoreDigit ? `${+time.toFixed(4)} s` : previousLabel;
}

/** Return a few words on what happened in a moment. For a tick, these are the inserted and replaced rows, or one of them. */
function momentNote(moment) {
  if (moment.kind === "gap") return `… ${counted(moment.omitted_moments, "moment")} left out`;
  if (moment.text && moment.kind !== "operation") return moment.text;
  if (moment.kind === "held") return "held back";
  if (moment.kind === "under way") return "in flight";
  const texts = insertionTexts(moment);
  const fullText = texts.join(" ");
  if (texts.length < 2 || fullText.length <= NOTE_LETTERS) return fullText;
  const shortText = texts.find((text) => text.length <= NOTE_LETTERS - 2);
  return shortText ? `${shortText} …` : fullText;
}

/** Return a text for each row that a moment has inserted. Of a row that has replaced another, show what has changed. */
function insertionTexts(moment) {
  const deletions = changesOf(moment).filter(({ how }) => how === "-");
  const insertions = changesOf(moment).filter(({ how }) => how === "+");
  return insertions.map(({ table, row }) => {
    const declaration = declarationOf(table, moment.node);
    const replaced = deletions.find((deletion) => deletion.table === table && haveSameKey(declaration, row, deletion.row));
    return replaced ? replacementText(table, replaced.row, row, declaration) : `+${rowText(table, row, declaration.columns)}`;
  });
}

/** Return the tooltip of a tick's note: its rows, and what they mean. Return "" for any other moment. */
function noteTooltip(moment) {
  if (moment.kind !== "tick" || moment.text) return "";
  const tables = changesOf(moment).flatMap(({ how, table }) => (how === "+" ? [table] : []));
  return [...insertionTexts(moment).slice(0, MAX_TABLE_ROWS), ...commentLines(tables, moment.node)].join("\n");
}

/** Interrupt a node's line with three dots, where time passes or moments are left out. */
function drawEllipsis(x, y) {
  const dots = [-5, 0, 5].map((offset) => svg("circle", { cx: x, cy: y + offset, r: 1.25, class: "tip" }));
  return [svg("rect", { x: x - 4, y: y - 9, width: 8, height: 18, fill: "var(--sheet)" }), dots];
}

/** Return the y of the first moment at or after a time, or the diagram's `height` if there is no such moment. */
function yOfTime(time, height) {
  const index = run.moments.findIndex((moment) => moment.time >= time);
  return index < 0 ? height : momentYs[index];
}

/** Return the y at which a period begins. A period that began by the first moment reaches the top. */
const yOfPeriodStart = (since, height) => (since <= run.moments[0].time ? 0 : yOfTime(since, height));

/** Draw the vertical line of a column. It is dotted while its node is down, or is not recorded. */
function drawLifeline({ name, x }, isShared, height) {
  const segments = [];
  let segmentTop = 0;
  let isSegmentDown = false;
  const endSegmentAt = (y) => {
    segments.push(svg("line", { class: classes("life", isSegmentDown && "off"), x1: x, x2: x, y1: segmentTop, y2: y }));
    segmentTop = y;
  };
  run.moments.forEach((moment, index) => {
    if (isShared || moment.node !== name || !(isStop(moment) || isStart(moment))) return;
    endSegmentAt(momentYs[index]);
    isSegmentDown = isStop(moment);
  });
  endSegmentAt(height);

  for (const { since, until, why } of run.recording_gaps?.[name] || []) {
    const ends = { x1: x, x2: x, y1: yOfPeriodStart(since, height), y2: until === null ? height : yOfTime(until, height) };
    if (ends.y2 > ends.y1) {
      // The first line erases the solid line below it.
      segments.push(svg("line", { ...ends, stroke: "var(--sheet)", "stroke-width": 2.5 }, svg("title", {}, why)));
      segments.push(svg("line", { class: "life unknown", ...ends }));
    }
  }
  return segments;
}

/** Draw a thick line over a node's line for each period in which the node is the leader. */
function drawLeaderBars(columns, height) {
  return run.leaders.map(({ since, nodes }, i) => {
    const next = run.leaders[i + 1];
    const y1 = yOfPeriodStart(since, height);
    const y2 = next ? yOfTime(next.since, height) : height;
    const leaderColumns = columns.filter(({ name }) => nodes.includes(name) && y2 > y1);
    return leaderColumns.map(({ x }) => svg("line", { class: "life lead", x1: x, x2: x, y1, y2 }));
  });
}

/** Draw the symbol of a moment on its node's line: the number of a tick, a cross for a crash, a ring for a start, or a dot. */
function drawMoment(moment, index, x, causes) {
  if (x === undefined) return null;
  const y = momentYs[index];
  const fading = fadedIfLater(index);
  if (moment.kind === "tick") {
    const halfWidth = Math.max(11, String(moment.tick).length * 4 + 6);
    const className = classes("line", index === selectedIndex && "now", causes.ticks.has(tickKey(moment)) && "asked", fading);
    return svg(
      "g",
      { class: className, onclick: () => goToMoment(index) },
      svg("rect", { class: "mark", x: x - halfWidth, y: y - 10, width: 2 * halfWidth, height: 20, rx: 10 }),
      svg("text", { x, y: y + 4, "text-anchor": "middle" }, String(moment.tick)),
    );
  }
  if (isStop(moment)) return svg("path", { class: classes("cross", fading), d: crossPath(x, y, 7) });
  if (isStart(moment)) return svg("circle", { class: classes("mark", fading), cx: x, cy: y, r: 5 });
  if (moment.kind === "operation" || moment.kind === "send") {
    return svg("circle", { class: classes("tip", fading), cx: x, cy: y, r: 4 }, moment.text ? svg("title", {}, moment.text) : null);
  }
  return null;
}

/** Draw the failure. Each row that caused it is a button in the column of its node. A failure without such rows shows its text. */
function drawFailure(index, { xByNode, columnWidth }, width) {
  const rows = failureRows();
  const y = momentYs[index];
  if (!rows.length) {
    const text = clip(run.moments[index].text || "", Math.floor((width - GUTTER - 20) / LETTER_WIDTH));
    // The rectangle keeps the lines of the nodes out of the words.
    return [
      svg("rect", { class: "band", x: GUTTER - 8, y: y - 12, width: text.length * LETTER_WIDTH + 16, height: 24 }),
      svg("text", { class: "wrong", x: GUTTER, y: y + 5, style: "font-weight:700" }, text),
    ];
  }

  const elements = [];
  const xs = rows.map((row) => xByNode[row.node]);
  const left = Math.min(...xs);
  const right = Math.max(...xs);
  if (left !== right) {
    elements.push(svg("line", { class: "cross", x1: left, x2: right, y1: y, y2: y }));
    // If two nodes have a row of the same collection each, the failure is that these rows disagree.
    if (rows.length === 2 && rows[0].collection && rows[0].collection === rows[1].collection) {
      const x = (left + right) / 2;
      elements.push(svg("circle", { cx: x, cy: y, r: 14, fill: "var(--wrong)" }));
      elements.push(svg("text", { x, y: y + 6, "text-anchor": "middle", style: "font-size:18px;font-weight:700;fill:var(--sheet)" }, "≠"));
    }
  }
  for (const row of rows) {
    const stack = rows.filter((other) => other.node === row.node);
    const rowY = y + (stack.indexOf(row) - (stack.length - 1) / 2) * 36;
    elements.push(drawFailureRow(row, index, xByNode[row.node], rowY, columnWidth));
  }
  return elements;
}

/** Draw one of the `failureRows` as a button with its centre at (x, y). `index` is that of the failure's moment. */
function drawFailureRow({ fact, node, collection, text, bareText = text }, index, x, y, columnWidth) {
  const width = Math.min(Math.max(columnWidth - 30, 60), text.length * LETTER_WIDTH + 22);
  const letters = Math.floor((width - 12) / 7.2);
  const isMissing = fact === undefined;
  const isSelected = isMissing ? selectedFact === null && selectedIndex === index && selectedNode === node : selectedFact === fact;

  /** Select the row. A missing row has no fact, so select its moment and its node. */
  function select() {
    if (isMissing) {
      selectedIndex = index;
      selectNode(node);
    } else {
      selectedNode = run.facts[fact].node;
      selectFact(fact);
    }
  }

  const attributes = { class: "chip", "data-key": `chip:${fact ?? text}`, role: "button", tabindex: 0, "aria-pressed": String(isSelected) };
  return svg(
    "g",
    { ...attributes, ...onClickOrEnter(select) },
    svg("title", {}, [text, ...commentLines([collection], node)].join("\n")),
    svg("rect", { x: x - width / 2, y: y - 15, width, height: 30, rx: 6 }),
    svg("text", { x, y: y + 4, "text-anchor": "middle" }, text.length <= letters ? text : clip(bareText, letters)),
  );
}

/** Draw the timeline: a cross for each crash, loss or failure, and for any other moment a bar that grows with its changes. */
function drawTimelineMarks(xOf) {
  const axis = svg("line", { x1: xOf(0), x2: xOf(run.moments.length - 1), y1: 20, y2: 20, stroke: "var(--line)", "stroke-width": 2 });
  const marks = run.moments.map((moment, index) => {
    const x = xOf(index);
    if (isStop(moment) || moment.kind === "lost" || moment.kind === "failure") return drawCross(x, 20, 4);
    const barHeight = Math.min(14, 4 + 2 * changesOf(moment).length);
    const stroke = moment.node === selectedNode ? "var(--ink)" : "var(--life)";
    return svg("line", { x1: x, x2: x, y1: 20 - barHeight, y2: 20, stroke, "stroke-width": 2 });
  });
  return [axis, marks];
}
