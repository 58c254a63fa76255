/* The state of the view Files, and the functions that read it. `answers.js` describes a snapshot. Begin with `view.js`. */

/** What the user has selected. The first four are undefined where the NameNode's default applies. */
const selection = {
  /** The path of the directory to list, as the URL has it. */
  directory: undefined,
  /** How many rows of the listing come before the window. */
  offset: undefined,
  /** The path of a file. */
  file: undefined,
  /** The id of a chunk of that file. */
  chunk: undefined,
  /** The id of a DataNode, or "". While one is selected, the panel shows it in place of the file. */
  dataNode: "",
};

/**
 * The moments of the timeline, oldest first, each as `{time, snapshot}`. For a running cluster, the page collects them while it is open.
 * For a simulation, the server sends them with only the counts and the DataNodes, and the page loads the rest of the shown moment.
 */
let moments = [];

/** The earlier moment that is shown, or null for the present. */
let pastMoment = null;

/** The snapshot that was loaded last. */
let loadedSnapshot = null;

/** Whether the source is a simulation. It is undefined until the first load. */
let isSimulated;

/** The whole derivation of the selected chunk, as `{key, provenance}`. `provenance` is null while the answer is pending. */
let chunkExplanation = { key: null, provenance: null };

/** Whether the panel lists all subdirectories, and not only the largest. */
let showsAllDirectories = false;

/** The last download, as `{path, text, isDone}`, or null. `text` says how it goes. */
let lastDownload = null;

/** Return the snapshot that is shown. A running cluster cannot answer for the past, so an earlier moment shows the snapshot from then. */
const shownSnapshot = () => (pastMoment && !isSimulated ? pastMoment.snapshot : loadedSnapshot);

/** Return the DataNodes of a snapshot that the NameNode counts as down. */
const downNodesOf = (snapshot) => snapshot.dataNodes.filter((node) => !node.up);

/** Return the last name in a path. */
const baseName = (path) => path.slice(path.lastIndexOf("/") + 1);

/** Return the selected file, or else the first file of the listing, or undefined. */
function shownFile() {
  const { rows, requestedFile } = shownSnapshot();
  const files = rows.filter(isFile);
  const selectedFile = selection.file && [...files, requestedFile].find((file) => file?.path === selection.file);
  return selectedFile || files[0];
}

/** Return the under-replicated chunk to explain: the selected one, or else the first of the shown file, or undefined. */
function shownChunk() {
  const chunks = shownFile()?.chunks.filter((chunk) => chunk.isUnderReplicated) || [];
  return chunks.find((chunk) => chunk.id === selection.chunk) || chunks[0];
}

/** Return the key of a chunk at the shown moment in `chunkExplanation`. */
const explanationKey = (chunk) => `${chunk.id} ${isSimulated && pastMoment ? pastMoment.time : ""}`;

/** Return the ids of the DataNodes that had a replica of an under-replicated chunk, and are down now. */
function lostHolders(chunk) {
  if (!chunk.isUnderReplicated) return [];
  const isDown = (id) => shownSnapshot().dataNodes.some((node) => node.id === id && !node.up);
  return [...(formerHolders.get(chunk.id) || [])].filter((id) => !chunk.holders.includes(id) && isDown(id));
}
