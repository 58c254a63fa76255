/*
 * Draws the picture of the view Files: a row for each file, a column for each DataNode, and a small bar for each replica of a chunk.
 * Above the rows, each column shows how full its disk is. In this file, `grid` is the result of `layOutGrid`.
 */

/** The heights in px of the disks, and of the legend. */
const DISKS_HEIGHT = 52;
const LEGEND_HEIGHT = 44;

/** A NameNode lists this many rows at a time. `WINDOW` in `bloompy_fs/ui/files_and_replicas_view.py` has the same value. */
const ROWS_PER_WINDOW = 40;

/** Draw the headers, the disks, the listing and the legend. If there are no files, show the command that adds one. */
function drawFiles() {
  const snapshot = shownSnapshot();
  if (!snapshot.nameNode) return [];
  if (!snapshot.rows.length && !snapshot.offset && snapshot.directory === "/")
    return section(codeBlock("bloompy fs put notes.txt /notes.txt"));
  const grid = layOutGrid(snapshot);
  return [drawHeaders(grid), drawDisks(grid), drawListing(snapshot, grid), drawLegend(snapshot)];
}

/** Return whether a DataNode deserves a column if there are too many: it has a problem, is selected, or has to do with the shown file. */
function isImportantNode(node) {
  const chunks = shownFile()?.chunks || [];
  const relevantChunks = chunks.length < 5 ? chunks : chunks.filter((chunk) => chunk.isUnderReplicated);
  const hasReplica = relevantChunks.some(({ holders, targets }) => holders.includes(node.id) || targets.includes(node.id));
  return !isHealthy(node) || node.id === selection.dataNode || hasReplica;
}

/** Work out the columns and the sizes in px. If there are too many DataNodes, the unimportant ones share the last column. */
function layOutGrid({ dataNodes, rows, directory }) {
  const stage = $("stage");
  const width = stage.clientWidth;
  const isLarge = width > 700;
  // The paths are at the left of the columns, and the sizes and notes at their right.
  const leftWidth = isLarge ? 184 : 142;
  const rightWidth = isLarge ? 156 : 72;
  const columnsWidth = width - leftWidth - rightWidth;
  const { own: nodes, shared: sharedNodes } = splitColumns(dataNodes, isImportantNode, Math.max(2, Math.floor(columnsWidth / 44)));
  const columnCount = nodes.length + (sharedNodes.length ? 1 : 0);
  const columnWidth = Math.min(columnsWidth / Math.max(1, columnCount), sharedNodes.length ? 56 : Infinity);

  const hasParentRow = directory !== "/";
  const rowCount = rows.length + (hasParentRow ? 1 : 0);
  const listingHeight = ((isWideLayout() && stage.clientHeight) || 560) - HEADER_HEIGHT - LEGEND_HEIGHT - DISKS_HEIGHT;
  // A chunk needs at least 2.5 px, and all files use the same distance between their bars.
  const maxChunkCount = Math.max(1, ...rows.map((row) => row.chunks?.length || 0));
  const barsPerColumn = Math.min(Math.max(1, Math.floor((columnWidth - 10) / 2.5)), maxChunkCount);
  return {
    width,
    isLarge,
    padding: isLarge ? 24 : 12,
    leftWidth,
    rightWidth,
    /** The DataNodes with a column of their own, and those that share the last column. */
    nodes,
    sharedNodes,
    columnCount,
    columnWidth,
    /** Return the x of the middle of the column with this index. */
    xOf: (index) => leftWidth + columnWidth * (index + 0.5),
    sharedLeft: leftWidth + columnWidth * nodes.length,
    sharedWidth: columnsWidth - columnWidth * nodes.length,
    /** Whether the first row leads to the parent directory. */
    hasParentRow,
    rowCount,
    rowHeight: Math.max(28, Math.min(38, listingHeight / Math.max(1, rowCount))),
    barsPerColumn,
    barPitch: Math.min(7, (columnWidth - 12) / barsPerColumn),
  };
}

/** Draw the names of the DataNodes, and of their racks if there are several. A click on the shared column selects its first DataNode. */
function drawHeaders({ nodes, sharedNodes, columnWidth, leftWidth, sharedLeft, sharedWidth, xOf }) {
  const lettersIn = (width) => Math.max(3, Math.floor(width / 8.2));
  const names = shortDataNodeNames(nodes, lettersIn(columnWidth));
  const columns = nodes.map((node, i) => ({ name: names[i], x: xOf(i), node }));
  if (sharedNodes.length)
    columns.push({ name: clip(`${sharedNodes.length} more`, lettersIn(sharedWidth)), x: sharedLeft + sharedWidth / 2 });

  // The DataNodes are sorted by rack, so those of one rack are next to each other.
  const racks = [...new Set(nodes.map((node) => node.rack))];
  const rackLabel = (rack) => {
    const firstIndex = nodes.findIndex((node) => node.rack === rack);
    const nodeCount = nodes.filter((node) => node.rack === rack).length;
    const name = clip(printable(rack), Math.max(3, Math.floor((columnWidth * nodeCount) / 7.5)));
    return { name, x: leftWidth + columnWidth * (firstIndex + nodeCount / 2) };
  };
  return columnHeaders(columns, {
    groups: racks.length > 1 ? racks.map(rackLabel) : [],
    isSelected: ({ node }) => node?.id === selection.dataNode,
    isDown: ({ node }) => node && !isHealthy(node),
    isLeaving: ({ node }) => node?.leaves,
    onSelect: ({ node = sharedNodes[0] }) => selectDataNode(node.id),
  });
}

/** Return the labels of some DataNodes, in at most `letters` characters each. */
function shortDataNodeNames(nodes, letters) {
  const servers = nodes.map(({ label }) => ({ name: label, kind: "DataNode" }));
  return fitNames(servers, letters);
}

/** Draw the row that shows how full each disk is. */
function drawDisks({ width, padding, nodes, columnWidth, xOf }) {
  const hasRoomForFigures = columnWidth > 56;
  return svg(
    "svg",
    { width, height: DISKS_HEIGHT, role: "group", "aria-label": "The disk of each DataNode" },
    svg("text", { class: "dim", x: padding, y: 30 }, hasRoomForFigures ? "disk: used, free" : "disk"),
    nodes.map((node, i) => node.up && drawDisk(node, xOf(i), columnWidth, hasRoomForFigures)),
    svg("line", { x1: 0, x2: width, y1: DISKS_HEIGHT - 0.5, y2: DISKS_HEIGHT - 0.5, stroke: "var(--line)" }),
  );
}

/** Draw a bar for the disk of a DataNode, with the used bytes above it and the free bytes below it if there is room. */
function drawDisk({ label, used, free }, x, columnWidth, hasRoomForFigures) {
  const width = Math.min(96, columnWidth - 12);
  const usedWidth = used ? Math.max(2, width * (used / Math.max(1, used + free))) : 0;
  const drawFigure = (y, className, text) => svg("text", { class: className, x, y, "text-anchor": "middle" }, text);
  const freeText = columnWidth > 92 ? `${formatBytes(free)} free` : formatBytes(free);
  return svg(
    "g",
    { class: "disk" },
    svg("title", {}, `${label}: ${formatBytes(used)} used, ${formatBytes(free)} free`),
    svg("rect", { x: x - width / 2, y: 23, width, height: 6, rx: 3, fill: "var(--fill)" }),
    svg("rect", { class: "piece", x: x - width / 2, y: 23, width: usedWidth, height: 6 }),
    hasRoomForFigures && [drawFigure(17, "", formatBytes(used)), drawFigure(44, "dim", freeText)],
  );
}

/** Draw the rows of the listing, with the lines between the rows and between the columns. */
function drawListing(snapshot, grid) {
  const { rows, directory } = snapshot;
  const { width, rowHeight, hasParentRow } = grid;
  const height = grid.rowCount * rowHeight + 1;
  const columnLines = Array.from({ length: grid.columnCount }, (_, i) => {
    const x = grid.leftWidth + grid.columnWidth * i;
    return svg("line", { x1: x, x2: x, y1: 0, y2: height - 1, stroke: "var(--line)" });
  });

  const goToParent = () => openDirectory(directory.slice(0, directory.lastIndexOf("/")) || "/");
  const parentRow = hasParentRow && drawRowButton(grid, 0, { key: "up", text: `↑ ${directory}`, note: "", onSelect: goToParent });

  const listedRows = rows.map((row, i) => {
    const position = hasParentRow ? i + 1 : i;
    const bottom = (position + 1) * rowHeight;
    // A thick line separates the rows with problems from the others.
    const endsProblems = i + 1 < rows.length && row.underReplicated && !rows[i + 1].underReplicated;
    const separator = svg("line", {
      x1: 0,
      x2: width,
      y1: bottom,
      y2: bottom,
      stroke: "var(--line)",
      "stroke-width": endsProblems ? 2 : 0.5,
    });
    return [drawRow(snapshot, grid, row, position), separator];
  });
  const description = "A row for each file, a column for each DataNode, a bar for each replica of a chunk";
  return svg("svg", { width, height, role: "group", "aria-label": description }, columnLines.reverse(), parentRow, listedRows);
}

/** Draw a file or a directory in the row at this position. */
function drawRow(snapshot, grid, row, position) {
  const middleY = position * grid.rowHeight + grid.rowHeight / 2;
  const size = isFile(row) ? row.size : directorySize(snapshot, baseName(row.path));
  const sizeText = size === undefined ? "" : formatBytes(size);
  const sizeX = grid.width - grid.rightWidth + 60;
  const contents = [
    isFile(row) && [drawReplicas(grid, row, middleY), drawSharedReplicas(grid, row, middleY)],
    grid.isLarge && svg("text", { class: "size", x: sizeX, y: middleY + 4, "text-anchor": "end" }, sizeText),
  ];

  // A small picture has room for only one text at the right. The size takes it, unless the note is urgent.
  let note = rowNote(snapshot, row);
  if (!grid.isLarge && !row.underReplicated && note !== "open") note = sizeText || note;
  const relativePath = row.path.slice(grid.hasParentRow ? snapshot.directory.length + 1 : 0);
  return drawRowButton(grid, position, {
    key: `file:${row.path}`,
    text: isFile(row) ? relativePath : `${relativePath}/`,
    note,
    isDim: isFile(row) && !row.underReplicated,
    isBad: row.underReplicated > 0,
    isSelected: !selection.dataNode && row === shownFile(),
    onSelect: () => selectRow(row),
    contents,
  });
}

/** Return the note at the right of a row: its problem, "›" for a directory, "open", or "3×12" for 3 replicas of 12 chunks. */
function rowNote({ isPartial, writers }, row) {
  if (row.underReplicated && row.missing) return `${formatNumber(row.missing)} missing`;
  if (row.underReplicated) return `${formatNumber(row.underReplicated)}${isPartial && !isFile(row) ? "+" : ""} too few`;
  if (!isFile(row)) return "›";
  if (writers.some(({ path }) => path === row.path)) return "open";
  return `${row.replication}×${formatNumber(row.chunkCount)}`;
}

/** Draw a row as a button, with its `text` at the left, its `note` at the right, and its `contents` in between. */
function drawRowButton(
  { width, rowHeight, padding, isLarge },
  position,
  { key, text, note, isDim, isBad, isSelected, onSelect, contents },
) {
  const y = position * rowHeight;
  const textY = y + rowHeight / 2 + 4;
  const fontWeight = isBad ? 700 : 400;
  const label = printable(text);
  return svg(
    "g",
    {
      class: "row",
      "data-key": key,
      role: "button",
      tabindex: 0,
      "aria-pressed": String(Boolean(isSelected)),
      ...onClickOrEnter(onSelect),
    },
    svg("title", {}, label),
    svg("rect", { class: "hit", x: 0, y, width, height: rowHeight }),
    svg("text", { class: isDim ? "dim" : "", x: padding, y: textY, "font-weight": fontWeight }, clipStart(label, isLarge ? 21 : 17)),
    svg("text", { class: isBad ? "wrong" : "dim", x: width - padding, y: textY, "text-anchor": "end", "font-weight": fontWeight }, note),
    contents,
  );
}

/** Draw the bar of a replica, vertically centred on `middleY`. `style` is its class besides "piece", or a false value. */
function drawReplicaBar(grid, style, x, width, middleY) {
  const height = Math.min(18, grid.rowHeight - 12);
  return svg("rect", { class: classes("piece", style), x, y: middleY - height / 2, width: Math.max(0.8, width), height });
}

/** Draw the replicas of a file's first chunks. A chunk has the same place in each column. A replica that is coming or lost is hollow. */
function drawReplicas(grid, file, middleY) {
  const { nodes, xOf, barPitch, barsPerColumn } = grid;
  return file.chunks.slice(0, barsPerColumn).map((chunk, chunkIndex) => {
    const lostOn = lostHolders(chunk);
    return nodes.map(({ id }, columnIndex) => {
      const x = xOf(columnIndex) - (barPitch * barsPerColumn) / 2 + chunkIndex * barPitch;
      const width = barPitch - 1.5;
      if (chunk.holders.includes(id)) return drawReplicaBar(grid, chunk.isUnderReplicated && "few", x, width, middleY);
      // The outline of a hollow bar adds a pixel to its width.
      if (chunk.targets.includes(id)) return drawReplicaBar(grid, "coming", x + 0.5, width - 1, middleY);
      if (lostOn.includes(id)) return drawReplicaBar(grid, "gone", x + 0.5, width - 1, middleY);
      return null;
    });
  });
}

/** Draw a file's replicas on the DataNodes that share a column, side by side. Draw none if they do not all fit. */
function drawSharedReplicas(grid, file, middleY) {
  const sharedIds = new Set(grid.sharedNodes.map((node) => node.id));
  const chunkOfEachReplica = file.chunks.flatMap((chunk) => chunk.holders.filter((id) => sharedIds.has(id)).map(() => chunk));
  const pitch = Math.min(7, (grid.sharedWidth - 16) / Math.max(1, chunkOfEachReplica.length));
  if (pitch <= 1) return null;
  return chunkOfEachReplica.map((chunk, i) =>
    drawReplicaBar(grid, chunk.isUnderReplicated && "few", grid.sharedLeft + 8 + i * pitch, pitch - 1.5, middleY),
  );
}

/** Draw the legend of the bars. If the listing has several windows, begin with the buttons that step through them. */
function drawLegend({ offset, rows, counts }) {
  const end = offset + rows.length;
  const windowButton = (key, text, newOffset) =>
    button(key, text, () => changeSelection({ offset: newOffset || undefined, file: undefined }));
  const pager = h(
    "span",
    {},
    offset > 0 && windowButton("less", "‹", offset - ROWS_PER_WINDOW),
    ` ${formatNumber(offset + 1)}–${formatNumber(end)} of ${formatNumber(counts.rows)} `,
    end < counts.rows && windowButton("more", "›", offset + ROWS_PER_WINDOW),
  );
  const entry = (style, text) => legendEntry(8, 16, svg("rect", { class: `piece ${style}`, x: 1, y: 1, width: 6, height: 14 }), text);
  return h(
    "div",
    { class: "key" },
    (offset > 0 || end < counts.rows) && pager,
    entry("", "a replica"),
    entry("few", "a replica of an under-replicated chunk"),
    entry("coming", "being copied"),
    entry("gone", "on a DataNode that is down"),
  );
}

/** Draw the timeline: the number of under-replicated chunks, and a cross wherever fewer DataNodes are up than in the moment before. */
function drawTimelineMarks(xOf) {
  const chunkCounts = moments.map(({ snapshot }) => snapshot.counts.underReplicated);
  const maxCount = Math.max(1, ...chunkCounts);
  const curve = chunkCounts.map((count, index) => `L${xOf(index)} ${37 - (32 * count) / maxCount}`).join("");
  const upCounts = moments.map(({ snapshot }) => snapshot.dataNodes.filter((node) => node.up).length);
  const crosses = upCounts.map((count, index) => {
    if (index === 0 || count >= upCounts[index - 1]) return null;
    return svg("path", { class: "cross", stroke: "var(--wrong)", "stroke-width": 2.5, d: crossPath(xOf(index), 20, 4) });
  });
  return [
    svg("path", { d: `M${xOf(0)} 37${curve}L${xOf(moments.length - 1)} 37Z`, fill: "var(--wrong-soft)", stroke: "var(--wrong)" }),
    svg("text", { class: "dim halo", x: 10, y: 14 }, "under-replicated"),
    crosses,
  ];
}
