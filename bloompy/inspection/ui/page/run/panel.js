/* The panel of the view Run: the selected node or message, the tables of the node, and why the selected row is there. */

/** The tables of a module are folded if it has more than this many. */
const MAX_UNFOLDED_TABLES = 4;

/** Create the contents of the panel. */
function runPanel() {
  const moment = selectedMoment();
  if (!moment) return [];
  // The moment of a message that did not arrive shows that message. Any other moment shows the selected node.
  const message = moment.kind === "lost" || isInFlight(moment.kind) ? arrowEndingHere() : null;
  const isControlled = Boolean(originalRun.controls);
  return [
    message ? messageHeader(message, moment) : nodeHeader(moment),
    moment.error ? failedTickSections(moment) : null,
    isControlled && selectedIndex >= newestIndex() && inFlightSection(),
    isControlled && !message && cutLinkSection(),
    message && messageSections(message),
    section(nodeTables()),
    explanationSections(),
  ];
}

/** Create the top of the panel for the selected node, with its state and its buttons. */
function nodeHeader(moment) {
  const lastTick = run.moments.findLast((other, i) => i <= selectedIndex && other.node === selectedNode && other.kind === "tick");
  let state = "nothing changed here yet";
  if (isDown(selectedNode)) state = "is down";
  else if (recordingGapText()) state = "not recorded";
  else if (lastTick) state = `${isLeader(selectedNode, moment.time) ? "leads, " : ""}tick ${lastTick.tick}, ${formatTime(lastTick.time)}`;

  let gapButton = null;
  if (moment.kind === "gap" && !SAVED_ANSWERS) {
    const text = `Show these ${counted(moment.omitted_moments, "moment")}`;
    gapButton = buttonRow(button("gap", text, () => openGap(moment.last_omitted_event)));
  }
  return panelHeader(selectedNode, state, gapButton, originalRun.controls ? nodeControls() : nodeForkButtons(lastTick));
}

/** Create the top of the panel for a message that did not arrive, with its fate and its buttons. */
function messageHeader(arrow, moment) {
  const channel = arrow.rows.length ? (arrow.rows[0].label ?? withoutModule(arrow.rows[0].collection)) : "a message";
  const fate = moment.kind === "under way" ? "in flight" : moment.kind;
  const state = `${arrow.sender} → ${arrow.receiver}, ${fate} at ${formatTime(moment.time)}`;
  return panelHeader(channel, state, originalRun.controls ? messageControls(arrow) : messageForkButton(arrow));
}

/** Create a table for each collection among some rows. `nodes` may declare the collections, and `note` stands beside their names. */
function tablesByCollection(note, nodes, rows, total = rows.length) {
  const labelled = rows.filter(({ label }) => label).map(({ label }) => codeBlock(label));
  const tables = [...new Set(rows.filter(({ label }) => !label).map(({ collection }) => collection))].map((name) => {
    const { columns, comment } = declarationOf(name, ...nodes);
    const tableRows = rows.filter(({ collection }) => collection === name).map(({ row }) => ({ cells: row }));
    return rowTable(name, columns, tableRows, { note, comment });
  });
  return [labelled, tables, total > rows.length && dimParagraph(`and ${counted(total - rows.length, "more row")}`)];
}

/** Show the rows of a message that did not arrive, and the rows that it would have added. End with a heading for the node's tables. */
function messageSections(arrow) {
  const wouldAddCaption = isDropped(arrow) ? "would have added" : "would add";
  return [
    section(tablesByCollection("message", [arrow.sender, arrow.receiver], arrow.rows, arrow.rows.length + (arrow.omitted_rows || 0))),
    arrow.would_add?.length ? section(tablesByCollection(wouldAddCaption, [arrow.receiver], arrow.would_add)) : null,
    titledSection(`${selectedNode} at that time`, null),
  ];
}

/** Show the error and the input of a tick that failed in an incident. */
function failedTickSections({ node, tick, error, input_rows, input_count }) {
  return [
    reasonSection(`Tick ${tick} failed, and was rolled back`, codeBlock(error)),
    section(input_rows.length ? tablesByCollection("its input", [node], input_rows, input_count) : dimParagraph("It had no input.")),
  ];
}

/** Return the module of a collection: "log" for "log.p2a", and "" for a collection of the program itself. */
const moduleOf = (collection) => collection.split(".").slice(0, -1).join(".");

/** Show the tables of the selected node, by module. The module of the selected row comes first, and folded modules come last. */
function nodeTables() {
  const tables = currentTables();
  if (!tables.length) {
    const gapText = recordingGapText();
    return dimParagraph(gapText ? `${gapText}. Its messages are known from the others.` : "No rows yet.");
  }
  const selectedModule = run.facts[selectedFact] ? moduleOf(run.facts[selectedFact].collection) : "";
  const tablesOf = (module) => tables.filter((table) => moduleOf(table.name) === module);
  const isFolded = (module) => module !== selectedModule && tablesOf(module).length > MAX_UNFOLDED_TABLES;
  const modules = [...new Set(tables.map((table) => moduleOf(table.name)))];
  modules.sort((a, b) => (b === selectedModule) - (a === selectedModule) || isFolded(a) - isFolded(b));
  return modules.map((module) => (isFolded(module) ? foldedModule(module, tablesOf(module)) : tablesOf(module).map(nodeTable)));
}

/** Show the tables of a module in a fold that says how many of them changed. */
function foldedModule(module, tables) {
  const counts = `${counted(tables.length, "table")}, ${tables.filter((table) => table.hasChanged).length} changed`;
  const summary = h("summary", {}, module || "other tables", h("small", {}, counts));
  return h("details", { "data-key": `tables:${module}` }, summary, tables.map(nodeTable));
}

/** Join each deleted row with the row that has replaced it. The selected row keeps a line of its own. */
function withReplacements(declaration, rows) {
  const deleted = rows.filter(({ how, id }) => how === "-" && (selectedFact === null || id !== selectedFact));
  const replaced = new Set();
  const joined = rows.map((row) => {
    const old = row.how === "+" && deleted.find(({ cells }) => haveSameKey(declaration, row.cells, cells));
    if (!old) return row;
    replaced.add(old);
    return { ...row, old };
  });
  return joined.filter((row) => !replaced.has(row));
}

/** Show one of the `currentTables`. */
function nodeTable({ name, hasChanged, size, rows }) {
  const declaration = declarationOf(name, selectedNode);
  const shownRows = withReplacements(declaration, rows);
  return rowTable(name, declaration.columns, shownRows, {
    comment: declaration.comment,
    selected: selectedFact,
    onSelect: selectFact,
    note: hasChanged ? "changed" : "",
    total: Math.max(size ?? 0, shownRows.length),
  });
}

/** Create a section that holds an explanation. After a click on a row, the panel scrolls to the first such section. */
const reasonSection = (title, ...children) => h("div", { class: "part reason" }, h("h3", {}, title), children);

/** Create a grey paragraph that stands in place of an explanation. */
const explanationNote = (...children) => h("p", { class: "part none" }, children);

/** Explain the selected row, or the rows that are missing at the failure. Otherwise say how to get an explanation, or why there is none. */
function explanationSections() {
  if (progressText) return explanationNote(`${progressText} …`);
  if (selectedFact !== null && run.facts[selectedFact]) return factExplanation();

  if (selectedFact === null && selectedMoment().kind === "failure") {
    const missingRows = run.missing_rows.filter((row) => row.node === selectedNode);
    if (missingRows.length) return missingRows.map((row) => titledSection("Why it is missing", null, codeBlock(row.why_not)));
  }

  const refusal = selectedFact === null ? run.unexplained_nodes?.[selectedNode] : run.refusals?.[selectedFact];
  if (refusal) return reasonSection("No why", h("p", {}, refusal.text), refusal.hint ? dimParagraph(refusal.hint) : null);
  if (run.unrecorded) return explanationNote("To see why a row is there, create the program with ", h("code", {}, "provenance=True"), ".");

  const hints = [];
  if (currentTables().some((table) => table.rows.some((row) => isExplainable(row.id)))) hints.push("Click a row to see why it is there.");
  if (run.unexplained_count) hints.push(`The saved page has no reasons for ${counted(run.unexplained_count, "changed row")}.`);
  return hints.length ? explanationNote(hints.join(" ")) : null;
}

/** Show the derivation of the selected row. If the row was just deleted, first say why. */
function factExplanation() {
  const deletionText = run.deletionTexts?.[selectedDeletion()];
  const staleNote = run.stale_notes[selectedFact];
  return [
    deletionText ? reasonSection("Why it was deleted", codeBlock(deletionText)) : null,
    reasonSection(
      deletionText ? "Why it was there" : "Why",
      staleNote ? h("p", { class: "pause" }, staleNote) : null,
      derivationList(run, selectedFact, { onSelect: goToTickOf }),
    ),
  ];
}
