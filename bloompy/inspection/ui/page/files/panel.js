/*
 * The panel of the view Files. It shows the selected DataNode. Or it shows the chunks of a file and why one of them is under-replicated,
 * followed by the directories, the disks, the open files and the clients.
 */

/** The panel lists this many subdirectories until the user asks for all. */
const FEW_DIRECTORIES = 8;

/** Create the contents of the panel. */
function filesPanel() {
  const snapshot = shownSnapshot();
  const dataNode = snapshot.dataNodes.find((node) => node.id === selection.dataNode);
  if (dataNode) return dataNodeSections(snapshot, dataNode);
  const file = shownFile();
  return [
    file && [fileHeader(snapshot, file), downloadSection(file), chunksSection(snapshot, file), explanationSection()],
    directoriesSection(snapshot),
    disksSection(snapshot),
    writersSection(snapshot),
    clientsSection(snapshot),
  ];
}

/** Return the name to show for a user. The superuser has the name "". */
const userName = (user) => printable(user) || "the superuser";

/** Show a DataNode: its disk, its replicas of the listed files, and its identity. */
function dataNodeSections(snapshot, node) {
  const rows = snapshot.rows.filter(isFile).flatMap(({ path, chunks }) => {
    const ownChunks = chunks.filter((chunk) => chunk.holders.includes(node.id));
    const underReplicated = ownChunks.filter((chunk) => chunk.isUnderReplicated).length;
    return ownChunks.length ? [{ cells: [printable(path), String(ownChunks.length), String(underReplicated || "")], id: path }] : [];
  });
  let files;
  if (rows.length)
    files = rowTable("files", ["path", "chunks here", "under-replicated"], rows, { onSelect: selectFile, note: "of those shown" });
  else if (node.up) files = dimParagraph("None of these files has a replica here.");
  else files = dimParagraph(`Its last heartbeat was ${formatDuration(node.silent_s)} ago, so its replicas no longer count.`);

  const details = [node.id, node.address, node.rack && printable(node.rack)];
  if (node.up && node.leaves) {
    details.push(node.left ? "can be stopped" : `being decommissioned, with ${counted(node.needed, "chunk")} left to copy`);
  }
  const state = isHealthy(node) ? `${formatBytes(node.used)} used, ${formatBytes(node.free)} free` : node.outageText;
  return [panelHeader(node.label, state), section(files), dimSection(details.filter(Boolean).join(", "))];
}

/** Create the top of the panel for a file: its path, its size, its replication, and its writer if it is open. */
function fileHeader({ writers }, file) {
  const writer = writers.find(({ path }) => path === file.path);
  const details = [`${counted(file.replication, "replica")} wanted`];
  if (file.size !== undefined) details.unshift(formatBytes(file.size));
  if (writer) details.push(`written by ${userName(writer.user)}`);
  const path = printable(file.path);
  return h("div", { class: "who" }, h("h2", { title: path }, clip(path, 200)), h("span", {}, details.join(", ")));
}

/** Create the button that downloads a file. Return null if this page cannot download, or shows the past. */
function downloadSection(file) {
  if (!about.downloads || pastMoment) return null;
  const status = lastDownload?.path === file.path && h("span", { class: "none", role: "status" }, " ", lastDownload.text);
  return section(
    button("download", "Download", () => downloadFile(file), { disabled: lastDownload?.isDone === false }),
    status,
  );
}

/** List the chunks of a file, the under-replicated ones first. The user can select one of those, to see why. */
function chunksSection({ dataNodes }, file) {
  if (!file.chunks.length) return section(dimParagraph("It is empty."));
  const shortNamesOfNodes = shortDataNodeNames(dataNodes, 8);
  const nameOf = (id) => shortNamesOfNodes[dataNodes.findIndex((node) => node.id === id)] || id;
  const listNodes = (ids) => ids.map(nameOf).sort().join(", ");

  const chunks = [...file.chunks].sort((a, b) => b.isUnderReplicated - a.isUnderReplicated);
  const rows = chunks.map((chunk) => ({
    cells: [
      String(chunk.id),
      chunk.length < 0 ? "" : formatBytes(chunk.length),
      listNodes(chunk.holders),
      chunkStateText(chunk, listNodes),
    ],
    bad: chunk.isUnderReplicated && !chunk.targets.length,
    id: chunk.isUnderReplicated ? chunk.id : null,
  }));
  let note = counted(file.chunkCount, "chunk");
  if (file.underReplicated) note = `${formatNumber(file.underReplicated)} of ${formatNumber(file.chunkCount)} under-replicated`;
  if (file.chunkCount !== rows.length) note += `, ${rows.length} shown`;
  const onSelect = (chunk) => changeSelection({ file: file.path, chunk });
  return section(rowTable("chunks", ["chunk", "size", "on", ""], rows, { selected: shownChunk()?.id, onSelect, note }));
}

/** Return the state of a chunk, or "" if all is well. `listNodes` turns the ids of some DataNodes into a text. */
function chunkStateText(chunk, listNodes) {
  if (chunk.length < 0) return "being written";
  if (!chunk.isUnderReplicated) return "";
  const lostOn = lostHolders(chunk);
  if (!chunk.holders.length && lostOn.length) return `was on ${listNodes(lostOn)}, which is down`;
  if (chunk.targets.length) return `copying to ${listNodes(chunk.targets)}`;
  return chunk.holders.length ? "too few" : "missing";
}

/** Show why the shown chunk is under-replicated. Return null if the page has no derivation for that chunk and the shown moment. */
function explanationSection() {
  const chunk = shownChunk();
  if (!chunk || (pastMoment && !isSimulated)) return null;
  // The whole derivation takes longer to load, and not every NameNode has it. Until then, show the short one from the snapshot.
  const hasWholeDerivation = chunkExplanation.key === explanationKey(chunk) && chunkExplanation.provenance?.facts;
  const provenance = hasWholeDerivation ? chunkExplanation.provenance : loadedSnapshot.derivation;
  // The snapshot may still explain the chunk that was selected before.
  if (!provenance?.facts[provenance.root]?.row.includes(String(chunk.id))) return null;
  const named = replaceIdentities(provenance, (id) => loadedSnapshot.dataNodes.find((node) => node.id === id)?.label);
  return titledSection("Why", null, derivationList(named, provenance.root, { maxDepth: 2 }));
}

/** List the subdirectories of the listed directory, the largest first. A large file system has its empty ones only in the listing. */
function directoriesSection(snapshot) {
  const { sizeParts, directory, subdirectories } = snapshot;
  const namesWithData = sizeParts?.every((part) => part.isComplete) ? sizeParts.flatMap((part) => [...part.sizeByName.keys()]) : [];
  const names = [...new Set([...subdirectories, ...namesWithData])].sort(compareNames);
  if (!names.length) return null;
  const prefix = directory.endsWith("/") ? directory : `${directory}/`;
  const directories = names.map((name) => ({ path: prefix + name, size: directorySize(snapshot, name) }));
  directories.sort((a, b) => (b.size ?? 0) - (a.size ?? 0));
  const rows = directories.map(({ path, size }) => ({ cells: [printable(path), size === undefined ? "" : formatBytes(size)], id: path }));
  const limit = showsAllDirectories ? Infinity : FEW_DIRECTORIES;
  const toggle = () => {
    showsAllDirectories = !showsAllDirectories;
    redraw();
  };
  return section(
    rowTable("directories", ["path", "size"], rows, { onSelect: openDirectory, limit, note: "the largest first" }),
    rows.length > FEW_DIRECTORIES &&
      buttonRow(button("directories", showsAllDirectories ? "fewer directories" : "all directories", toggle)),
  );
}

/** List the DataNodes with their disks, those with a problem first. Return null if there are none. */
function disksSection({ dataNodes }) {
  if (!dataNodes.length) return null;
  const rows = dataNodes.map((node) => {
    if (isHealthy(node)) return { cells: [node.label, formatBytes(node.used), formatBytes(node.free)], id: node.id, bad: false };
    return { cells: [node.label, node.outageText, ""], id: node.id, bad: true };
  });
  rows.sort((a, b) => b.bad - a.bad);
  return section(rowTable("DataNodes", ["", "used", "free"], rows, { onSelect: selectDataNode }));
}

/** List the open files with their writers. Return null if there are none. */
function writersSection({ writers, counts }) {
  if (!writers.length) return null;
  const rows = writers.map(({ path, user, isAbsent }) => ({
    cells: [printable(path), userName(user), isAbsent ? "not responding, others may take over" : ""],
    id: path,
  }));
  return section(rowTable("open files", ["path", "written by", ""], rows, { onSelect: selectFile, total: counts.openFiles }));
}

/** List the users whose clients changed something recently. Return null if there are none. */
function clientsSection({ clients }) {
  if (!clients.length) return null;
  const rows = clients.map(({ user, clientCount, secondsAgo }) => ({
    cells: [userName(user), String(clientCount), `${formatDuration(secondsAgo)} ago`],
  }));
  return section(rowTable("clients", ["user", "clients", "last change"], rows, { note: "with recent changes" }));
}
