/*
 * The parts that several views show alike: buttons, sections of the panel, tables of rows, and the headers of columns.
 *
 * `redraw` replaces all elements. An element's `data-key` identifies it across that, so that it keeps the focus, or stays unfolded.
 */

/** A table shows at most this many rows. */
const MAX_TABLE_ROWS = 40;

/** Create a button. `attributes` may add more attributes, or replace the class. */
const button = (key, content, onclick, attributes) => h("button", { class: "act", "data-key": key, onclick, ...attributes }, content);

/** Create a row of buttons. */
const buttonRow = (...children) => h("div", { class: "acts" }, children);

/** Create the row of buttons beside the headline. */
const headlineButtons = (...children) => h("div", { class: "acts", style: "padding-top:4px" }, children);

/** Create bold text. */
const strong = (text) => h("strong", {}, text);

/** Create red text, for the part of a headline that says what is wrong. */
const alarming = (text) => h("em", {}, text);

/** Create a paragraph in grey. */
const dimParagraph = (...children) => h("p", { class: "none" }, children);

/** Create a paragraph in grey with some space above it. */
const remark = (...children) => h("p", { class: "none remark" }, children);

/** Create a block of text in a fixed-width font, for a rule, a command or an error. */
const codeBlock = (...children) => h("pre", { class: "rule" }, children);

/** Create a headline that has no sentence below it. */
const bareHeadline = (content) => h("div", {}, h("h1", {}, content));

/** Create a figure for the top of the page. `isBad` makes it red. */
const figure = (label, value, isBad) => h("div", { class: isBad ? "bad" : "" }, h("span", {}, label), h("b", {}, value));

/** Create the top of the panel, which names what is selected and gives its state. */
const panelHeader = (name, state, ...children) => h("div", { class: "who" }, h("h2", {}, name), h("span", {}, state), children);

/** Create a section of the panel. */
const section = (...children) => h("div", { class: "part" }, children);

/** Create a section of the panel in grey. */
const dimSection = (...children) => h("div", { class: "part none" }, children);

/** Create a section of the panel with a heading. `subtitle` is printed small beside the title, unless it is null. */
function titledSection(title, subtitle, ...children) {
  return section(h("h3", {}, title, subtitle !== null && h("small", {}, subtitle)), children);
}

/** Create an entry of a picture's legend: a small drawing of this size, and its meaning. */
const legendEntry = (width, height, shape, text) => h("span", {}, svg("svg", { width, height }, shape), text);

/**
 * Create the headers above the columns of a picture. Each header is a button.
 *
 * columns: an object with at least `name` and `x` for each column. Each of the four functions below gets one of these objects.
 * isSelected, isDown, isLeaving: return whether the column's node is selected, is down, or is being decommissioned.
 * onSelect: is called when the user clicks the column's header.
 * groups: a `{name, x}` for each label above a group of columns.
 */
function columnHeaders(columns, { isSelected, onSelect, isDown, isLeaving = () => false, groups = [] }) {
  const groupLabels = groups.map(({ name, x }) => h("span", { class: "group", style: `left:${x}px;transform:translateX(-50%)` }, name));
  const headers = columns.map((column) =>
    button(`head:${column.name}`, column.name, () => onSelect(column), {
      class: classes("head", isDown(column) ? "down" : isLeaving(column) && "goes"),
      style: `left:${column.x}px`,
      "aria-pressed": String(isSelected(column)),
    }),
  );
  return h("div", { class: classes("heads", groups.length && "grouped") }, groupLabels, headers);
}

/**
 * Decide which items get a column of their own, if there is room for only `columnCount` columns. Return `{own, shared}`.
 *
 * If not all items fit, those for which `isImportant` returns true get a column, and the others share the last one. With `fillUp`, other
 * items get the columns that are still free.
 */
function splitColumns(items, isImportant, columnCount, { fillUp = false } = {}) {
  if (items.length <= columnCount) return { own: items, shared: [] };
  const candidates = [...items.filter(isImportant), ...(fillUp ? items : [])];
  const chosen = new Set(candidates.slice(0, Math.max(1, columnCount - 1)));
  return { own: items.filter((item) => chosen.has(item)), shared: items.filter((item) => !chosen.has(item)) };
}

/**
 * Create a table with a caption. It shows the first rows, and says how many more there are.
 *
 * rows: each is `{cells, how, id, bad}`. `how` is "+" for a new row and "-" for a deleted row. `bad` makes the row red. The user can
 *     select a row that has an `id`. A row that has replaced another has that one as `old`.
 * selected: the id of the selected row.
 * onSelect: gets the id of a row that the user selects.
 * note: a text beside the caption.
 * comment: the tooltip of the caption.
 * total: the number of all rows, if `rows` has only some of them.
 * limit: how many rows to show at most.
 */
function rowTable(caption, columnNames, rows, { selected, onSelect, note, comment, total = rows.length, limit = MAX_TABLE_ROWS } = {}) {
  const tableRows = rows.slice(0, limit).map((row) => tableRow(caption, row, selected, onSelect));
  const omitted = total - tableRows.length;
  if (omitted > 0) {
    const omittedCell = h("td", { colspan: columnNames.length, class: "none" }, `and ${counted(omitted, "more row")}`);
    tableRows.push(h("tr", {}, h("td", {}), omittedCell));
  }
  const headerCells = columnNames.map((name) => h("th", {}, name));
  const table = h(
    "table",
    {},
    h("caption", { title: comment || null }, caption, note ? h("small", {}, note) : null),
    h("thead", {}, h("tr", {}, h("th", {}), headerCells)),
    h("tbody", {}, tableRows),
  );
  return h("div", { class: "across", "data-key": `across:${caption}` }, table);
}

/** Show a value of a row that another has replaced. With it, the user can select the old row, to learn why that is gone. */
function replacedValue({ cells, id }, column, onSelect) {
  const attributes = { class: "none", title: cells.join(", ") };
  const text = clip(roundNumbers(cells[column]), 14);
  if (!isPresent(id)) return h("span", attributes, text);
  const onclick = (event) => {
    event.stopPropagation();
    onSelect(id);
  };
  const onkeydown = (event) => isActivationKey(event) && event.stopPropagation();
  return button(`old:${id}:${column}`, text, onclick, { ...attributes, class: "fact none", style: "font:inherit", onkeydown });
}

/** Create one row of a `rowTable`. Its first cell shows whether the row is new, replaced or deleted. */
function tableRow(caption, row, selected, onSelect) {
  const attributes = {
    class: classes(row.how === "+" && "new", row.how === "-" && "gone", row.bad && "bad"),
    "data-key": `row:${caption}:${row.id}`,
    title: row.cells.join(", "),
  };
  if (isPresent(row.id)) {
    attributes.tabindex = 0;
    attributes["aria-selected"] = String(row.id === selected);
    attributes.onclick = () => onSelect(row.id);
    attributes.onkeydown = (event) => {
      if (!isActivationKey(event)) return;
      event.preventDefault();
      event.stopPropagation();
      onSelect(row.id);
    };
  }
  const sign = row.old ? "~" : (row.how || "").replace("-", "−");
  const cells = row.cells.map((cell, i) => {
    const before = row.old && row.old.cells[i] !== cell && [replacedValue(row.old, i, onSelect), " → "];
    return h("td", {}, before, clip(roundNumbers(cell), 60));
  });
  return h("tr", attributes, h("td", {}, sign), cells);
}
