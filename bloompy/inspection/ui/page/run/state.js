/*
 * The state of the view Run, and the functions that read it. Begin with `view.js`.
 *
 * `bloompy/inspection/ui/run/page_json_structs.py` describes a run with its moments and arrows.
 * A fact is a row at one node in one tick, and has a number.
 */

/** The story of the run itself. */
let originalRun = null;

/**
 * The story that is shown: `originalRun`, or one of its forks. As the server's answers arrive, the view adds more `facts` and `rules`,
 * and two fields of its own. By the number of a fact, `deletionTexts` says why its row was deleted, and `refusals` why it has no answer.
 */
let run = null;

/** The name of the fork that is shown, or "" for the run itself. */
let forkName = "";

/** The selection: the index of a moment, the name of a node, and the number of a fact or null. */
let selectedIndex = 0;
let selectedNode = "";
let selectedFact = null;

/** The tables mark the changes of the node's last tick. They also mark the changes of all events after the one with this number. */
let markChangesAfter = Infinity;

/** Whether the user has asked for a column for each node, however many there are. */
let showsAllColumns = false;

/** How far the server is with a slow explanation, or "". */
let progressText = "";

/** The y of each moment in the diagram that was drawn last, by index. */
let momentYs = [];

/** Return the selected moment. It is undefined if the run has no moments. */
const selectedMoment = () => run.moments[selectedIndex];

/** Return whether a node goes down in a moment. */
const isStop = (moment) => moment.kind === "crash" || moment.kind === "stop";

/** Return whether a node comes up in a moment. */
const isStart = (moment) => moment.kind === "start" || moment.kind === "restart";

/** Return whether a message with this fate can still arrive. The last moments of a run have such fates as their kinds. */
const isInFlight = (fate) => fate === "held" || fate === "under way";

/** Return whether a message will never be read, because it was lost or its receiver rejected it. */
const isDropped = (arrow) => arrow.fate === "lost" || arrow.fate === "refused";

/** Return the changes that a moment made to the tables of its node. */
const changesOf = (moment) => moment.changes || [];

/** Return the `Declaration` of a collection at the first of some nodes that has it. An unknown collection has no columns. */
function declarationOf(collection, ...nodes) {
  const programs = nodes.map((node) => run.programs[run.program_by_node[node]] ?? {});
  return programs.find((program) => Object.hasOwn(program, collection))?.[collection] ?? { columns: [], key: [] };
}

/** Return a line with the comment of each of these collections that has one, for a tooltip. */
function commentLines(collections, ...nodes) {
  return [...new Set(collections)].flatMap((collection) => {
    const { comment } = declarationOf(collection, ...nodes);
    return comment ? [`${withoutModule(collection)}: ${comment}`] : [];
  });
}

/** Format one of the rows of an arrow, without the address of its receiver. */
function messageText({ collection, row, label }, { sender, receiver }) {
  return label ?? rowText(collection, row, declarationOf(collection, sender, receiver).columns, receiver);
}

/** Return whether two rows of a collection with this declaration have the same key. */
const haveSameKey = ({ columns, key }, row, other) => columns.length === row.length && key.every((i) => row[i] === other[i]);

/** Return the index of the moment in which the run failed, or -1. */
const failureIndex = () => run.moments.findIndex((moment) => moment.kind === "failure");

/** Return the index of the last moment that has happened. The moments after it stand for messages that are still in flight. */
function newestIndex() {
  const index = run.moments.findLastIndex((moment) => !isInFlight(moment.kind));
  return Math.max(0, index);
}

/** Return the message that ends in the selected moment, if any. */
const arrowEndingHere = () => run.arrows.find((arrow) => arrow.end === selectedIndex);

/** Return whether a node is down after the moment with this index. */
function isDown(node, index = selectedIndex) {
  const lastChange = run.moments.findLast((moment, i) => i <= index && moment.node === node && (isStop(moment) || isStart(moment)));
  return lastChange !== undefined && isStop(lastChange);
}

/** Return whether a node considers itself the leader at a time. */
function isLeader(node, time) {
  const leadership = run.leaders.findLast(({ since }) => since <= time);
  return leadership !== undefined && leadership.nodes.includes(node);
}

/** Return why an incident has no recording of the selected node at the selected moment. Return undefined if it has one. */
function recordingGapText() {
  const covers = ({ since, until }) => since <= selectedMoment().time && (until === null || selectedMoment().time < until);
  return run.recording_gaps?.[selectedNode]?.find(covers)?.why;
}

/** Return whether the page can explain the fact with this number. A saved page can explain only the facts that it contains. */
const isExplainable = (factNumber) => isPresent(factNumber) && (!SAVED_ANSWERS || factNumber in run.facts);

/** Return a key for the tick of a fact or a moment. The JSON of a moment leaves out the incarnation 1. */
const tickKey = ({ node, incarnation = 1, tick }) => `${node}/${incarnation}/${tick}`;

/** Return all that the selected fact rests on, as the sets `nodes`, `ticks` (by `tickKey`) and `frames` (by number). */
function causesOfSelectedFact() {
  const causes = { nodes: new Set(), ticks: new Set(), frames: new Set() };
  const visited = new Set();
  const pending = selectedFact === null ? [] : [selectedFact];
  while (pending.length) {
    const number = pending.pop();
    const fact = run.facts[number];
    if (visited.has(number) || !fact) continue;
    visited.add(number);
    causes.nodes.add(fact.node);
    causes.ticks.add(tickKey(fact));
    if (!fact.derivation) continue;
    const { premises, message, frames = [] } = fact.derivation;
    pending.push(...premises);
    if (message) causes.frames.add(message.frame);
    for (const frame of frames) causes.frames.add(frame);
  }
  return causes;
}

/** Return the rows that made the run fail, each with its `node` and `text`. A row that is there also has its `fact` and `collection`. */
function failureRows() {
  const wrongRows = run.wrong_facts.map((number) => {
    const { node, collection, row, label } = run.facts[number];
    const bareText = rowText(collection, row); // for a column that has no room for the names
    return { fact: number, node, collection, bareText, text: label ? roundNumbers(withoutModule(label)) : bareText };
  });
  const missingRows = run.missing_rows.map(({ node, text }) => ({ node, text: `no ${roundNumbers(text)}` }));
  return [...wrongRows, ...missingRows];
}

/**
 * Return the tables of the selected node at the selected moment, by applying all changes until then. Tables that just changed come first.
 *
 * A table is `{name, hasChanged, size, rows}`. Only a big table has a `size`, and its `rows` are only those that just changed. The rows
 * have the form that `rowTable` takes, with the number of their fact as `id`. A row that was just deleted also has a `deletionFact`.
 */
function currentTables() {
  const rowsByTable = new Map();
  const changedTables = new Set();
  // This object has no prototype, because a table may have a name such as "constructor".
  const sizes = Object.create(null);

  /** Apply one change. If it `isMarked`, an inserted row shows as new, and a deleted row stays visible. */
  function apply({ table, how, row: cells, fact }, isMarked) {
    if (!rowsByTable.has(table)) rowsByTable.set(table, new Map());
    const rows = rowsByTable.get(table);
    const key = cells.join("\u0000");
    if (how === "+") rows.set(key, { cells, id: isExplainable(fact) ? fact : null, how: isMarked ? "+" : "" });
    else if (isMarked) rows.set(key, { ...(rows.get(key) || { cells }), how: "-", deletionFact: fact });
    else rows.delete(key);
    if (isMarked) changedTables.add(table);
  }

  const moments = run.moments.slice(0, selectedIndex + 1);
  const lastOwnMoment = moments.findLast((moment) => moment.node === selectedNode && (moment.changes || moment.kind === "tick"));
  for (const moment of moments) {
    for (const change of moment.hidden_changes?.[selectedNode] || []) apply(change, false);
    if (moment.node === selectedNode) {
      const isMarked = moment === lastOwnMoment || moment.event > markChangesAfter;
      for (const change of changesOf(moment)) apply(change, isMarked);
    }
    Object.assign(sizes, moment.table_sizes?.[selectedNode]);
  }

  const tables = [...rowsByTable].map(([name, rowsByKey]) => {
    const rows = [...rowsByKey.values()].filter((row) => row.how || sizes[name] === undefined);
    rows.sort((a, b) => (b.how !== "") - (a.how !== ""));
    return { name, hasChanged: changedTables.has(name), size: sizes[name], rows };
  });
  return tables.filter((table) => table.rows.length || table.size).sort((a, b) => b.hasChanged - a.hasChanged);
}

/** If the selected row was just deleted, return the number with which the page asks why. Otherwise return null. */
function selectedDeletion() {
  if (selectedFact === null) return null;
  const rows = currentTables().flatMap((table) => table.rows);
  return rows.find((row) => row.id === selectedFact)?.deletionFact ?? null;
}
