/*
 * Reads the answers of the NameNodes for the view Files, and merges them into one snapshot of the file system. Begin with `view.js`.
 *
 * `bloompy_fs/ui/files_and_replicas_view.py` builds an answer. A NameNode may run another version of bloompy than this page.
 * So the answer keeps its short keys and its lists that are read by position.
 * Only this file knows those, and gives them the names below.
 *
 * A snapshot has these fields:
 *
 *   nameNode        the address of a NameNode that answered, or undefined if none did.
 *   time            the time of the answer, by the NameNode's clock.
 *   hasLeader       whether a leader answered.
 *   isStarting      the NameNode is in safe mode until the DataNodes have reported their chunks.
 *   isReadOnly      an operator has switched on safe mode.
 *   counts          the numbers of `files`, `chunks`, `underReplicated` chunks, the `missing` ones among these, `orphans`, replicas that
 *                   are `copying`, chunks that are `moving`, `openFiles`, and `rows` in all windows of the listing.
 *   neededNodes     how many more DataNodes are needed before anything can be copied.
 *   dataNodes       the DataNodes, by rack and label. See `mergeDataNodes`.
 *   directory       the path of the directory that is listed.
 *   rows            a window of its listing: files (see `readFile`), and directories as `{path, underReplicated}`.
 *   subdirectories  the names of its subdirectories, unless `rows` has these.
 *   offset          how many rows come before that window.
 *   isPartial       the NameNode counted only some of the under-replicated chunks for the rows of directories.
 *   requestedFile   the file that the question named, even if it is not among the rows.
 *   derivation      why the selected chunk is under-replicated, as far as the present rows tell.
 *   writers         the open files, each as `{path, user, isAbsent}`.
 *   clients         the users with recent changes, each as `{user, clientCount, secondsAgo}`.
 *   sizeParts       the sizes of directories, in parts. See `readSizePart`.
 */

/** The key in an answer for each of the `counts` of a snapshot. */
const COUNT_KEYS = {
  files: "files",
  chunks: "chunks",
  underReplicated: "short",
  missing: "lost",
  orphans: "orphans",
  copying: "copying",
  moving: "moving",
  openFiles: "writing",
  rows: "total",
};

/** For each chunk, the ids of all DataNodes that had a replica in any answer so far. NameNodes forget the replicas of a dead DataNode. */
const formerHolders = new Map();

/**
 * Merge the entries of "files/now" into a snapshot. Each partition has its own leader and its own files, but all have the same DataNodes.
 * If no leader answered, take the first answer.
 */
function readSnapshot(entries) {
  const answered = entries.filter((entry) => entry.answer);
  const leaders = answered.filter((entry) => entry.answer.leads);
  const used = leaders.length ? leaders : answered.slice(0, 1);
  const answers = used.map((entry) => entry.answer);
  const totalOf = (key) => sum(answers.map((answer) => answer[key] || 0));
  const entryWithFile = used.findLast((entry) => entry.answer.file);
  const snapshot = {
    nameNode: used[0]?.node,
    time: Math.max(0, ...answers.map((answer) => answer.time)),
    hasLeader: leaders.length > 0,
    isStarting: answers.some((answer) => answer.safe),
    isReadOnly: answers.some((answer) => answer.readonly),
    counts: Object.fromEntries(Object.entries(COUNT_KEYS).map(([name, key]) => [name, totalOf(key)])),
    neededNodes: Math.max(0, ...answers.map((answer) => answer.needs || 0)),
    dataNodes: mergeDataNodes(answers, answered),
    directory: answers.at(-1)?.in || "/",
    rows: mergeRows(used),
    subdirectories: answers.flatMap((answer) => answer.directories || []),
    offset: answers.at(-1)?.from || 0,
    isPartial: answers.some((answer) => answer.partly),
    requestedFile: entryWithFile && readFile(entryWithFile.answer.file, entryWithFile),
    derivation: answers.findLast((answer) => answer.why)?.why,
    writers: answers.flatMap((answer) => answer.writers || []).map(({ path, by, absent }) => ({ path, user: by, isAbsent: absent })),
    clients: mergeClients(answers),
    sizeParts: answers.filter((answer) => answer.sizes).map((answer) => readSizePart(answer.sizes)),
  };
  for (const row of [...snapshot.rows, snapshot.requestedFile]) {
    for (const { id, holders } of row?.chunks || []) formerHolders.set(id, new Set([...(formerHolders.get(id) || []), ...holders]));
  }
  return snapshot;
}

/**
 * Read a file from the entry of a NameNode. Return `{path, size, replication, chunkCount, underReplicated, missing, chunks, nameNode}`.
 *
 * `underReplicated` and `missing` count its chunks. `chunks` lists some of them, as `{id, length, holders, targets, isUnderReplicated}`.
 * `holders` and `targets` are the ids of the DataNodes that have a replica, and that are getting one. `length` is negative while the
 * chunk is being written.
 */
function readFile({ path, size, copies, chunks: chunkCount, few, none, shown }, { node, answer }) {
  const nodeIdsAt = (indexes) => indexes.map((index) => answer.nodes[index].id);
  const chunks = shown.map(([id, length, holderIndexes, targetIndexes]) => {
    // A replica on a DataNode that is being decommissioned does not count.
    const replicaCount = holderIndexes.filter((index) => !answer.nodes[index].leaves).length;
    const isUnderReplicated = length >= 0 && replicaCount < copies;
    return { id, length, holders: nodeIdsAt(holderIndexes), targets: nodeIdsAt(targetIndexes), isUnderReplicated };
  });
  return { path, size, replication: copies, chunkCount, underReplicated: few, missing: none, chunks, nameNode: node };
}

/** Return whether a row of a snapshot is a file, and not a directory. */
const isFile = (row) => row.chunks !== undefined;

/** Merge the listings of several NameNodes. Each lists its files with problems first, and the merged listing does the same. */
function mergeRows(entries) {
  const rowsByPath = new Map();
  for (const entry of entries) {
    for (const row of entry.answer.rows || []) {
      const { path } = row;
      if (row.shown) rowsByPath.set(path, readFile(row, entry));
      else rowsByPath.set(path, { path, underReplicated: row.few + (rowsByPath.get(path)?.underReplicated || 0) });
    }
  }
  const rows = [...rowsByPath.values()];
  if (entries.length < 2) return rows;
  const byPath = (a, b) => (a.path < b.path ? -1 : 1);
  return rows.sort(
    (a, b) => (b.missing || 0) - (a.missing || 0) || isFile(b) - isFile(a) || b.underReplicated - a.underReplicated || byPath(a, b),
  );
}

/**
 * Merge the DataNodes of some `answers`. `entries` are all entries with an answer, and also say what the view Nodes knows of each server.
 *
 * A DataNode has `id`, `address`, `rack` and `label`. If a NameNode counts it as `up`, it has the bytes `used` and `free`, and otherwise
 * `silent_s`, the age of its last heartbeat. While it is being decommissioned, it has `leaves`, the number of chunks still `needed`
 * elsewhere, and `left` once it can be stopped. `isUnreachable` says that it is `up`, but no longer answers this page, which notices that
 * sooner than a NameNode. `outageText` and `outageSeconds` describe a DataNode that is down or unreachable.
 */
function mergeDataNodes(answers, entries) {
  const nodesById = {};
  for (const node of answers.flatMap((answer) => answer.nodes)) {
    const known = nodesById[node.id];
    if (!known?.up) {
      nodesById[node.id] = { ...node };
    } else if (node.leaves) {
      // A DataNode can be stopped only when every partition can do without it.
      known.left &&= node.left;
      known.needed += node.needed;
    }
  }
  const nodes = Object.values(nodesById);
  const servers = entries[0]?.servers;
  const downAddresses = new Set(entries.flatMap((entry) => entry.down || []));
  const addresses = nodes.map((node) => node.address);
  const labels = serverNames(addresses, servers);
  for (const node of nodes) {
    node.label = labels.get(node.address);
    node.isUnreachable = node.up && downAddresses.has(node.address);
    Object.assign(node, describeOutage(node, servers?.[node.address]));
  }
  return nodes.sort((a, b) => compareNames(a.rack || "", b.rack || "") || compareNames(a.label, b.label));
}

/** Return `{outageText, outageSeconds}` for a DataNode. Use the `server` of the view Nodes if there is one, so that both views agree. */
function describeOutage(node, server) {
  if (!server) return { outageText: "is down", outageSeconds: node.silent_s };
  if (server.down_s === null) return { outageText: "has not reported to the NameNode", outageSeconds: node.silent_s };
  return { outageText: server.mute ? "has not answered" : "is down", outageSeconds: server.down_s };
}

/** Return whether a DataNode is up, and answers this page. */
const isHealthy = (node) => node.up && !node.isUnreachable;

/** Merge the active users of some answers. A client talks to several partitions, so take the largest count, and not the sum. */
function mergeClients(answers) {
  const clientsByUser = new Map();
  for (const { by: user, clients, ago_s } of answers.flatMap((answer) => answer.clients || [])) {
    const known = clientsByUser.get(user) || { clientCount: 0, secondsAgo: Infinity };
    clientsByUser.set(user, { user, clientCount: Math.max(known.clientCount, clients), secondsAgo: Math.min(known.secondsAgo, ago_s) });
  }
  return [...clientsByUser.values()];
}

/**
 * Read the sizes in one answer. A NameNode with many files adds up only a part of them each time (`bloompy_fs/ui/directory_sizes.py`).
 *
 * Return `{partCount, total, sizeByName, isComplete}`. `total` is the bytes of this part in the listed directory, and `sizeByName` has
 * those in each subdirectory. `isComplete` says that a subdirectory without an entry has no bytes in this part.
 */
const readSizePart = (sizes) => ({ partCount: sizes.parts, total: sizes.total, sizeByName: new Map(sizes.of), isComplete: sizes.all });

/** Return the size of a subdirectory in bytes, or undefined if not all parts are known. */
function directorySize({ sizeParts }, name) {
  if (!sizeParts?.every((part) => part.isComplete || part.sizeByName.has(name))) return undefined;
  return sum(sizeParts.map((part) => part.sizeByName.get(name) || 0));
}
