/*
 * The view Files shows a file system: on which DataNodes the replicas of each chunk are, and which chunks are under-replicated.
 *
 * This file loads the snapshots, and moves the selection. `answers.js` turns the answers of the NameNodes into a snapshot, and `state.js`
 * holds the snapshots and the selection. `headline.js`, `picture.js` and `panel.js` draw.
 */

/** The timeline of a running cluster has at most this many moments. */
const MAX_MOMENTS = 120;

/** The moments of a running cluster are about this many seconds apart. The distance doubles each time that the timeline is full. */
let momentSpacingSeconds = 1;

/**
 * The sizes of directories arrive in parts, one with each answer. The page asks for the parts in turn, and then begins again.
 * `key` names the directory and the time. `collected` has the parts before `nextPart`, and `complete` those of the last whole round.
 */
let sizeRound = { key: "", nextPart: 0, collected: [], complete: null };

/** The timer that loads a moment of a simulation once the slider rests. */
let loadTimer;

/* Loading */

/** Return a snapshot of the selection, with the `askedDirectory`. `params` may have a simulation's time `at`, and a `part` of sizes. */
async function askSnapshot(params) {
  const { directory, offset, file, chunk } = selection;
  const entries = await ask("files/now", { in: directory, from: offset, file, chunk, ...params });
  return { ...readSnapshot(entries), askedDirectory: directory };
}

/** Return a snapshot for a time of a simulation, or for the present. Its `sizeParts` are those of the last whole round, or null. */
async function loadSnapshot(time) {
  const key = JSON.stringify([selection.directory, time]);
  if (sizeRound.key !== key) sizeRound = { key, nextPart: 0, collected: [], complete: null };
  const round = sizeRound;
  const part = round.nextPart;
  const snapshot = await askSnapshot({ at: time, part: part || undefined });
  // Two loads may overlap. Then the first answer has brought this part already.
  if (part === round.nextPart) {
    round.collected.push(...snapshot.sizeParts);
    round.nextPart++;
    if (snapshot.sizeParts.every(({ partCount }) => round.nextPart >= partCount)) {
      round.complete = round.collected.length ? round.collected : null;
      round.collected = [];
      round.nextPart = 0;
    }
  }
  // A running cluster gets one question with each poll. A simulation is asked for all remaining parts at once.
  if (isSimulated && round.nextPart) return loadSnapshot(time);
  return { ...snapshot, sizeParts: round.complete };
}

/** Load the moments of a simulation. A running cluster refuses this question, which is how the page tells the two apart. */
async function loadSimulatedMoments() {
  try {
    moments = (await ask("files/moments")).map(({ time, answers }) => ({ time, snapshot: readSnapshot(answers) }));
    isSimulated = moments.length > 0;
  } catch (error) {
    if (error === null || error instanceof Error) throw error;
    isSimulated = false;
  }
}

/** Return whether a simulation has run on since the last snapshot was loaded. */
async function hasSimulationContinued() {
  const entries = await ask("files/now", { brief: 1 });
  return entries.some((entry) => entry.answer?.time > loadedSnapshot.time);
}

/** Add a snapshot of a running cluster to the timeline. Keep the moments evenly spaced, from when the page was opened until now. */
function recordMoment(snapshot) {
  if (SAVED_ANSWERS) moments = [];
  // The last moment is the present. It stays only once it is far enough from the moment before it.
  if (moments.length > 1 && snapshot.time - moments.at(-2).time < momentSpacingSeconds) moments.pop();
  if (moments.length >= MAX_MOMENTS) {
    moments = moments.filter((moment, index) => index % 2 === 0 || moment === pastMoment);
    momentSpacingSeconds *= 2;
  }
  moments.push({ time: snapshot.time, snapshot });
}

/** If DataNodes are down in a moment of a simulation, read the last moment before it in which all were up, which fills `formerHolders`. */
async function learnFormerHolders(moment) {
  if (!downNodesOf(moment.snapshot).length) return;
  const healthyMoment = moments.findLast(({ time, snapshot }) => time < moment.time && !downNodesOf(snapshot).length);
  if (!healthyMoment || healthyMoment.wasRead) return;
  healthyMoment.wasRead = true;
  await askSnapshot({ at: healthyMoment.time });
}

/** Load the snapshot for the selection, and begin to load its explanation. Return false if the snapshot came too late. */
async function loadFiles(isFirst) {
  if (isFirst && urlParam("in") !== selection.directory) {
    Object.assign(selection, { directory: urlParam("in"), offset: undefined, file: undefined, chunk: undefined, dataNode: "" });
  }
  const followsSimulation = isSimulated && !pastMoment && loadedSnapshot;
  if (isSimulated === undefined || (followsSimulation && (await hasSimulationContinued()))) await loadSimulatedMoments();
  if (isSimulated) {
    const moment = pastMoment || moments.at(-1);
    await learnFormerHolders(moment);
    const snapshot = await loadSnapshot(pastMoment ? moment.time : undefined);
    // The user may have selected another moment meanwhile, or an overlapping load may have replaced the moments.
    if (moment !== (pastMoment || moments.at(-1))) return false;
    loadedSnapshot = snapshot;
  } else {
    loadedSnapshot = await loadSnapshot();
    recordMoment(loadedSnapshot);
  }
  loadExplanation();
}

/** Ask the NameNode for the whole derivation of the shown chunk's row in `short`, unless the page has asked already. */
async function loadExplanation() {
  const chunk = shownChunk();
  if (!chunk || SAVED_ANSWERS || chunkExplanation.key === explanationKey(chunk)) return;
  const explanation = { key: explanationKey(chunk), provenance: null };
  chunkExplanation = explanation;
  const params = isSimulated && pastMoment ? { at: pastMoment.time } : {};
  explanation.provenance = await askDerivation(shownFile().nameNode, "short", [chunk.id], params);
  if (chunkExplanation === explanation && view === VIEWS.files) redraw();
}

/** Load the selection, and draw it. Ignore a failure, which the next poll reports. */
function reload() {
  loadFiles().then(redraw, () => {});
}

/* The selection */

/** Change some fields of the selection. Draw it at once, and again when its snapshot has loaded. */
function changeSelection(changes) {
  Object.assign(selection, changes);
  redraw();
  reload();
}

/** Select the file with this path. */
function selectFile(path) {
  changeSelection({ file: path, chunk: undefined, dataNode: "" });
}

/** List the directory with this path. */
function openDirectory(path) {
  goToUrl("files", { in: path });
}

/** Let the browser save a file. Show the progress and the result below the button. */
async function downloadFile({ path, nameNode }) {
  lastDownload = { path, text: "Downloading …", isDone: false };
  redraw();
  try {
    const content = await fetchFile({ node: nameNode, path });
    saveBlob(baseName(path), content);
    lastDownload = { path, text: `Downloaded ${formatBytes(content.size)}.`, isDone: true };
  } catch (error) {
    rethrowBug(error);
    lastDownload = { path, text: printable(withoutErrorCode(error.text)), isDone: true };
  }
  if (view === VIEWS.files) redraw();
}

/** Select a row of the listing if it is a file, and open it if it is a directory. */
function selectRow(row) {
  if (isFile(row)) selectFile(row.path);
  else openDirectory(row.path);
}

/** Select the DataNode with this id. */
function selectDataNode(id) {
  selection.dataNode = id;
  redraw();
}

/** Show the moment with this index. In a simulation, load it once the slider has rested for a moment. */
function goToMoment(index) {
  pastMoment = index >= moments.length - 1 ? null : moments[index];
  redraw();
  if (!isSimulated) return;
  clearTimeout(loadTimer);
  loadTimer = setTimeout(reload, 60);
}

/** Return the label of a moment: its time in a simulation, and its age in a running cluster. */
function momentLabel(index) {
  const isLast = index === moments.length - 1;
  if (isSimulated) return `${isLast ? "the end, " : ""}${formatTime(moments[index].time)}`;
  return isLast ? "now" : `${formatDuration(moments.at(-1).time - moments[index].time)} ago`;
}

VIEWS.files = {
  title: "Files",
  load: loadFiles,
  headline: filesHeadline,
  picture: drawFiles,
  panel: filesPanel,
  momentCount: () => moments.length,
  momentIndex: () => (pastMoment ? moments.indexOf(pastMoment) : moments.length - 1),
  goToMoment,
  momentLabel,
  timelineMarks: drawTimelineMarks,
  columns: () => shownSnapshot().dataNodes.map((node) => node.id),
  selectedColumn: () => selection.dataNode,
  selectColumn: selectDataNode,

  /** F selects the first row with under-replicated chunks. */
  onKey(key) {
    if (key !== "f") return false;
    const problemRow = shownSnapshot().rows.find((row) => row.underReplicated);
    if (problemRow) selectRow(problemRow);
    return true;
  },
};
