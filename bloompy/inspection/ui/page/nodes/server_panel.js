/*
 * The panel of the view Nodes while a server is selected: its state, its tables, why a row is there or missing, and its busiest rules.
 *
 * The server itself answers these questions (`bloompy/runtime/observing/introspection.py`).
 * For an earlier moment, it answers from its recording.
 */

/** The panel shows this many tables, and this many rows of a table, until the user asks for more. */
const FEW_ITEMS = 8;

/** The order of the tables and the results of a search are renewed after this many ms. */
const REFRESH_MS = 5000;

/** What the user has selected and typed in the panel. */
const panelState = {
  /** The name of the table that is shown, or "" to let the server choose. */
  table: "",
  showsAllTables: false,
  showsMoreRows: false,
  /** The text in the field "Find", and the server's answer to it or null. */
  searchText: "",
  searchResult: null,
  /** The text in the field "Why not?". */
  whyNotText: "",
  /** The server's text for the key of the selected row, or null. */
  rowKey: null,
  /** The `rowVersion` of the selected row when the page last asked why it is there, and whether the answer is pending. */
  explainedVersion: null,
  isExplaining: false,
  /** The answer to why or why not. It is `{status, hint}` while the answer is pending or if there is none, and null if nobody asked. */
  explanation: null,
  /** The source of the rule that is unfolded, or null. */
  ruleText: null,
};

/**
 * The last answer to "nodes/node", or null. It has the server's tables and rules in `holds`, or else an `error` and a `hint`.
 * `loadServerContents` adds the `serverId` and the `pastMoment` that it asked about.
 */
let serverContents = null;

/** The id of the server for which the user pressed "Count new rows", or "". */
let countingServerId = "";

/** The `names` of the tables in the order in which the panel lists them, and when and for which server it took that order. */
let tableOrder = { serverId: "", takenAt: 0, names: [] };

/** Select a server, or no server for "", and reset the panel. Do not draw. */
function setSelectedServer(id) {
  selection.serverId = id;
  setShownTable("");
  panelState.ruleText = null;
  panelState.showsAllTables = false;
  serverContents = null;
  $("panel").scrollTop = 0;
}

/** Select a table, and drop the search and the explanation of the previous one. Do not draw. */
function setShownTable(name) {
  Object.assign(panelState, { table: name, rowKey: null, explanation: null, searchText: "", searchResult: null });
}

/** Return a handler that changes some fields of `panelState`, and draws the view again. */
const panelUpdater = (changes) => () => {
  Object.assign(panelState, changes);
  redraw();
};

/* Drawing */

/** Create the contents of the panel for a server. */
function serverPanel(server) {
  const backButton = button("all", "All servers", () => selectServer(""), { title: "All servers (Esc)" });
  return [
    panelHeader(server.name, serverStateText(server), h("span", { class: "acts" }, backButton)),
    section(serverFacts(server), serverRemarks(server)),
    outageOf(server) ? dimSection("Choose an earlier time to see what it did.") : contentSections(server),
    slowestRequestsSection([server]),
  ];
}

/** Return the state of a server at the shown time, such as "leads since 12:00:05". */
function serverStateText(server) {
  if (downPeriod(server)) return `down since ${formatClock(downPeriod(server).since)}`;
  if (outageOf(server)) return `no answer since ${formatClock(outageOf(server).since)}`;
  if (leaderTermOf(server)) return `leads since ${formatClock(leaderTermOf(server).since)}`;
  return "up";
}

/** Create the labelled values below the name of a server. */
function serverFacts(server) {
  const fact = (label, value) => h("div", {}, h("span", {}, label), h("b", {}, value));
  return h(
    "div",
    { class: "facts" },
    cluster.live ? fact("address", server.address) : fact("program", server.kind),
    !outageOf(server) && fact("ticks a second", formatRate(ratePerSecond(server, "ticks"))),
    server.recording && fact("recorder", server.recording.records ? "on" : "off"),
    server.version ? fact("version", server.version) : null,
  );
}

/** Create a paragraph for each problem of a server: its health, its connection, and its recording. */
function serverRemarks(server) {
  const { why, healthy, trouble, gone, recording } = server;
  const sentences = [];
  if (showsPresent()) {
    if (why && !outageOf(server)) sentences.push(`${healthy ? "Its health check says" : "It cannot serve"}: ${printable(why)}.`);
    if (trouble) sentences.push(`${trouble}.`);
    if (gone) sentences.push(`${goneSentence(server)}.`);
  }
  if (recording && !recording.records && recording.why) sentences.push(`It does not record: ${recording.why}.`);
  for (const gap of recordingGapsOf(server)) sentences.push(`It ${recordingGapText(gap)}.`);
  return sentences.map((sentence) => remark(sentence));
}

/** Create the sections with the server's own answers: its tables, the rows of one table, the explanation, and the rules. */
function contentSections(server) {
  if (serverContents?.serverId !== server.id) return dimSection("Asking the node …");
  const { holds, error, hint } = serverContents;
  if (!holds) return dimSection(error, hint ? h("p", {}, hint) : null);
  return [
    tableListSection(holds),
    holds.table && section(tableRows(holds.table), tableControls(holds.table)),
    cluster.live && holds.table && whyNotSection(holds.table),
    panelState.explanation && explanationSection(panelState.explanation),
    rulesSection(server, holds),
  ];
}

/** Return the tables in their order of a few seconds ago. The server sorts them by their last change, which would move the buttons. */
function inStableOrder(tables) {
  if (tableOrder.serverId !== selection.serverId || Date.now() - tableOrder.takenAt > REFRESH_MS) {
    tableOrder = { serverId: selection.serverId, takenAt: Date.now(), names: tables.map(({ name }) => name) };
  }
  const indexByName = new Map(tableOrder.names.map((name, index) => [name, index]));
  const rank = ({ name }) => indexByName.get(name) ?? indexByName.size;
  return [...tables].sort((a, b) => rank(a) - rank(b));
}

/** Create the section with a button for each of the first tables, and for the table that is shown. */
function tableListSection({ tables, table: shownTable, tick }) {
  const isShown = ({ name }) => name === shownTable?.name;
  const listed = inStableOrder(tables).filter((table, index) => panelState.showsAllTables || index < FEW_ITEMS || isShown(table));
  const buttons = listed.map((table) => {
    const content = [h("code", {}, withoutModule(table.name)), " ", h("span", { class: "none" }, formatNumber(table.size))];
    const showTable = () => {
      setShownTable(table.name);
      refreshSelection();
    };
    return button(`act:${table.name}`, content, showTable, { title: table.name, "aria-pressed": String(isShown(table)) });
  });
  if (listed.length < tables.length) {
    const content = h("span", { class: "none" }, `and ${tables.length - listed.length} more`);
    buttons.push(
      button("act:more", content, panelUpdater({ showsAllTables: true }), { style: "border-color:transparent;background:none" }),
    );
  }
  let subtitle = "last changed first";
  // An answer for an earlier moment has a `tick`, unless the server is too old to read its recording.
  if (cluster.live && !showsPresent()) subtitle = `${tick ? `after tick ${formatNumber(tick)}` : "as they are now"}, ${subtitle}`;
  return titledSection("Tables", subtitle, buttonRow(buttons));
}

/** Return a copy of a JSON value, with the names of the servers in place of their stored ids. */
const withServerNames = (value) => replaceIdentities(value, (id) => allServers().find(({ identity }) => identity === id)?.name);

/** Undo `withServerNames` in a text that the user has typed. A name inside a path or an address stays. */
function withStoredIdentities(text) {
  const servers = allServers().filter(({ identity }) => identity?.match(STORED_IDENTITY));
  return text.replace(/[^\s,()'"=]+/g, (word) => servers.findLast(({ name }) => name === word)?.identity ?? word);
}

/** Show the rows of a table that the server sent, or the rows that the search found. */
function tableRows(table) {
  const { searchText, searchResult, showsMoreRows } = panelState;
  const sentRows = searchText ? searchResult?.rows || [] : table.rows;
  const rows = sentRows.slice(0, searchText || showsMoreRows ? MAX_TABLE_ROWS : FEW_ITEMS).map(({ cells, ago, how, key }) => ({
    cells: [...withServerNames(cells), ago === null ? "" : formatAgo(ago)],
    how,
    id: how === "-" ? null : key,
  }));
  let note = "";
  let total = rows.length;
  if (searchText && searchResult) {
    note = `${formatNumber(searchResult.total)} of ${counted(searchResult.table_size, "row")}`;
    total = searchResult.total;
  } else if (searchText) {
    note = "searching …";
  } else if (table.total > rows.length) {
    note = `${rows.some((row) => row.how) ? "the latest " : ""}${rows.length} of ${counted(table.total, "row")}`;
  }
  const { name, columns, comment } = table;
  return rowTable(name, [...columns, "changed"], rows, { selected: panelState.rowKey, onSelect: explainRow, note, comment, total });
}

/** Create the button for more or fewer rows, and the field "Find". A small table needs neither. */
function tableControls(table) {
  const { searchText, showsMoreRows } = panelState;
  let rowsButton = null;
  if (!searchText && table.rows.length > FEW_ITEMS) {
    const moreText = table.total > table.rows.length ? `${table.rows.length} rows` : "all rows";
    rowsButton = button("act:rows", showsMoreRows ? "fewer rows" : moreText, panelUpdater({ showsMoreRows: !showsMoreRows }));
  }
  const searchField = h("input", {
    class: "act",
    type: "search",
    "data-key": "find",
    value: searchText,
    placeholder: "Find",
    "aria-label": `Find in ${table.name}`,
    oninput: (event) => {
      panelState.searchText = event.target.value;
      panelState.searchResult = null;
      searchTable(table.name);
    },
  });
  return buttonRow(rowsButton, table.total > FEW_ITEMS && searchField);
}

/** Create the section with the field in which the user asks why a row is missing. */
function whyNotSection(table) {
  const field = h("input", {
    class: "act",
    type: "search",
    style: "width:100%",
    "data-key": "missing",
    value: panelState.whyNotText,
    placeholder: `${table.name}(${table.columns.join(", ")})`,
    "aria-label": "A row that is missing",
    oninput: (event) => {
      panelState.whyNotText = event.target.value;
    },
    onkeydown: (event) => {
      const text = panelState.whyNotText.trim();
      if (event.key === "Enter" && text) explainMissingRow(table.name, text);
    },
  });
  return titledSection("Why not?", "a row or its key, _ for any value", field);
}

/** Show an explanation: a derivation if the row is there, a text if it is missing, or the status of the question. */
function explanationSection(explanation) {
  const { status, hint, text, notes = [] } = explanation;
  let body;
  if (status) {
    body = dimParagraph(status, hint ? [": ", h("code", {}, hint)] : null);
  } else if (text) {
    body = h("pre", { class: "rule lacking across", "data-key": "lacking", style: "overflow-x:auto;white-space:pre" }, text);
  } else {
    const nameOf = (address) => allServers().find((server) => server.address === address)?.name || address;
    body = derivationList(explanation, explanation.root, { maxDepth: 3, nameOf });
  }
  const remarks = notes.map((note) => remark(note));
  const isOutdated = !status && panelState.rowKey !== null && (panelState.isExplaining || panelState.explainedVersion !== rowVersion());
  return titledSection(text ? "Why not" : "Why", isOutdated ? "the row has changed since, asking again …" : null, body, remarks);
}

/** Create the section with the busiest rules. They are ranked by time if the server times them, and otherwise by their new rows. */
function rulesSection(server, { rules: timedRules, counts: countedRules }) {
  if (timedRules) return titledSection("Rules", "by time", ruleMeters(timedRules));
  const profileHint = dimParagraph(
    "To see times, create the program with ",
    h("code", {}, "profile=True"),
    ", or start its command with ",
    h("code", {}, "--set profile=1"),
    ".",
  );
  return titledSection(
    "Rules",
    "by new rows, since somebody first asked for these counts",
    countedRules ? ruleMeters(countedRules) : countingOffer(server),
    profileHint,
  );
}

/** Offer to count the new rows of each rule. A large program does that only on request, because the start holds its server up. */
function countingOffer(server) {
  if (countingServerId === server.id) return dimParagraph("Counting begins in a moment.");
  const startCounting = () => {
    countingServerId = server.id;
    refreshSelection();
  };
  return [
    buttonRow(button("act:count", "Count new rows", startCounting)),
    dimParagraph("To begin, the server may stand still for a few tenths of a second. A busy leader can lose its leadership by that."),
  ];
}

/** Format the time that a rule took, with two or three significant digits. */
const formatRuleTime = (seconds) => (seconds < 0.0995 ? `${+(seconds * 1000).toPrecision(2)} ms` : `${+seconds.toPrecision(3)} s`);

/** Create a bar for each of the first `TimedRule` or `CountedRule` entries. A click on a bar unfolds the source of its rule. */
function ruleMeters(rules) {
  if (!rules.length) return dimParagraph("No rule has derived a row since then.");
  const costOf = (rule) => rule.seconds ?? rule.rows;
  return rules.slice(0, 7).map((rule) => {
    const isTimed = rule.seconds !== undefined;
    const isUnfolded = panelState.ruleText === rule.text;
    const content = [
      h("code", {}, `${rule.label} → ${withoutModule(rule.head)}`),
      h("span", {}, isTimed ? `${formatNumber(rule.runs)}×` : ""),
      h("span", {}, isTimed ? formatRuleTime(rule.seconds) : counted(rule.rows, "row")),
      h("i", { style: `width:${(100 * costOf(rule)) / costOf(rules[0])}%` }),
      isUnfolded && h("pre", { class: "rule", style: "grid-column:1/-1" }, h("small", {}, rule.place), ruleLines(rule.text)),
    ];
    const toggle = panelUpdater({ ruleText: isUnfolded ? null : rule.text });
    return button(`rule:${rule.text}`, content, toggle, { class: "meter", "aria-pressed": String(isUnfolded) });
  });
}

/* Loading */

/** Return the parameters that name the shown moment. A running server needs `past` to answer from its recording. */
const momentParams = () => ({ moment: shownMoment(), past: cluster.live && !showsPresent() ? 1 : null });

/** Ask the selected server a question about the shown moment. */
function askSelectedServer(question, params) {
  return ask(`nodes/${question}`, { node: cluster.nodes.get(selection.serverId)?.address, ...params, ...momentParams() });
}

/** Ask the selected server for its tables and rules, and keep the answer in `serverContents`. Do not draw. */
async function loadServerContents() {
  const { serverId } = selection;
  const server = cluster?.nodes.get(serverId);
  if (!server || outageOf(server)) return;
  const wantsCounts = countingServerId === serverId;
  const pastMoment = cluster.live && selection.moment;
  if (pastMoment && serverContents?.holds) {
    // The past does not change, so do not ask the same question about it twice.
    const { holds } = serverContents;
    const isSameQuestion = serverContents.serverId === serverId && serverContents.pastMoment === pastMoment;
    if (isSameQuestion && holds.table?.name === panelState.table && (holds.counts || !wantsCounts)) return;
  }

  const { table } = panelState;
  let answer;
  try {
    answer = await ask("nodes/node", { node: server.address, ...momentParams(), table, count: wantsCounts ? 1 : null });
  } catch (error) {
    if (error === null) return;
    rethrowBug(error);
    answer = { holds: null, error: error.text, hint: error.hint };
  }
  // The user may have selected another server or table meanwhile.
  if (serverId !== selection.serverId || table !== panelState.table) return;
  if (panelState.searchResult && Date.now() - panelState.searchResult.receivedAt > REFRESH_MS) searchTable(panelState.table);
  serverContents = { ...answer, serverId, pastMoment };
  panelState.table = answer.holds?.table?.name || "";
  if (panelState.rowKey !== null && !panelState.isExplaining && panelState.explainedVersion !== rowVersion()) loadRowExplanation();
}

/** Search a table for the text in the field "Find", once the user has stopped typing for a moment. */
async function searchTable(table) {
  const text = panelState.searchText;
  const { serverId } = selection;
  await sleep(250);
  if (!panelState.searchText) {
    redraw();
    return;
  }
  if (text !== panelState.searchText) return;
  let result;
  try {
    const node = cluster.nodes.get(serverId)?.address;
    result = await ask("nodes/find", { node, table, text: withStoredIdentities(text), ...momentParams() });
  } catch {
    return;
  }
  if (text !== panelState.searchText || serverId !== selection.serverId || table !== panelState.table) return;
  panelState.searchResult = { ...result, receivedAt: Date.now() };
  redraw();
}

/** Return the explanation to show if a question failed with this refusal, or with null. */
const failedExplanation = (error) => ({ status: error?.text ?? "The node does not answer.", hint: error?.hint });

/** Select the row with this key, and ask why it is there. If the row is selected already, deselect it. */
function explainRow(key) {
  if (panelState.rowKey === key) {
    panelState.rowKey = null;
    panelState.explanation = null;
    redraw();
    return;
  }
  panelState.rowKey = key;
  panelState.explanation = { status: "Looking for the reason …" };
  redraw();
  loadRowExplanation();
}

/** Return a text that differs whenever the selected row needs another explanation, because it has changed, or the moment has. */
function rowVersion() {
  const rows = [...(serverContents?.holds?.table?.rows ?? []), ...(panelState.searchResult?.rows ?? [])];
  const row = rows.find(({ key }) => key === panelState.rowKey);
  return JSON.stringify([panelState.table, panelState.rowKey, selection.moment, row?.cells, row?.how === "-"]);
}

/** Ask why the selected row is there, and show the answer. */
async function loadRowExplanation() {
  const { table: collection, rowKey: key } = panelState;
  const version = rowVersion();
  Object.assign(panelState, { explainedVersion: version, isExplaining: true });
  const explanation = await askSelectedServer("why", { collection, key }).catch(failedExplanation);
  // The user may have selected another row meanwhile.
  if (panelState.explainedVersion !== version) return;
  panelState.isExplaining = false;
  if (panelState.rowKey === key) panelState.explanation = withServerNames(explanation);
  if (view === VIEWS.nodes) redraw();
}

/** Ask why a row is missing. The user's `text` is "collection(values)", or only the values of a row of `shownTable`. */
async function explainMissingRow(shownTable, text) {
  const [, collection = shownTable, row = text] = /^([\p{L}_][\p{L}\p{N}_.]*)\((.*)\)$/u.exec(text) || [];
  const pending = { status: "Looking for the reason …" };
  panelState.rowKey = null;
  panelState.explanation = pending;
  redraw();
  const explanation = await askSelectedServer("why_not", { collection, row: withStoredIdentities(row) }).catch(failedExplanation);
  // The user may have asked something else meanwhile.
  if (panelState.explanation !== pending) return;
  panelState.explanation = withServerNames(explanation);
  redraw();
}
