/* The headline of the view Files. It says whether all chunks have their replicas, which DataNodes are down, and what happens next. */

/** Create the headline, the sentences below it, and the figures beside it. */
function filesHeadline() {
  const snapshot = shownSnapshot();
  if (!snapshot.nameNode) return bareHeadline(alarming("No NameNode answers"));
  const isOtherDirectory = ![undefined, snapshot.directory].includes(snapshot.askedDirectory);
  const sentences = [
    isOtherDirectory && `There is no directory ${printable(snapshot.askedDirectory)}, so this is the root. `,
    downNodesText(snapshot),
    unreachableNodesText(snapshot),
    decommissioningText(snapshot),
    operatorNotices(snapshot),
    nextStepText(snapshot),
  ];
  return [h("div", {}, h("h1", {}, headingText(snapshot)), h("p", {}, sentences)), h("div", { class: "aside" }, headlineFigures(snapshot))];
}

/** Return the verb for a number of things: "is" or "are". */
const isOrAre = (count) => (count === 1 ? "is" : "are");

/** Return what to call a DataNode in a sentence. */
const dataNodeName = ({ label }) => (/datanode/i.test(label) ? label : `DataNode ${label}`);

/** Return the DataNodes that the NameNode counts as up, although they no longer answer this page. */
const unreachableNodesOf = (snapshot) => snapshot.dataNodes.filter((node) => node.isUnreachable);

/**
 * Say something of each of up to three DataNodes, or else of their number.
 *
 * predicateOf: returns the words for one DataNode, such as "is down".
 * pluralPredicate: the words for many, such as "are down".
 * suffixOf: returns more words for one DataNode, which are not bold.
 */
function describeNodes(nodes, predicateOf, pluralPredicate, suffixOf = () => "") {
  if (nodes.length > 3) return strong(`${nodes.length} DataNodes ${pluralPredicate}`);
  return nodes.map((node, i) => [i ? ", " : "", strong(`${dataNodeName(node)} ${predicateOf(node)}`), suffixOf(node)]);
}

/** Return the heading, which names the worst problem. */
function headingText(snapshot) {
  // While the DataNodes still report their chunks, many chunks only seem to lack replicas.
  if (snapshot.isStarting) return "DataNodes are reporting their chunks";
  const { files, chunks, missing, underReplicated } = snapshot.counts;
  const chunksAre = (count, state) => [alarming(`${formatNumber(count)} of ${formatNumber(chunks)} chunks`), ` ${isOrAre(count)} ${state}`];
  if (missing) return chunksAre(missing, "missing");
  if (underReplicated) return chunksAre(underReplicated, "under-replicated");
  if (snapshot.isReadOnly) return "The file system is read-only";
  const unreachable = unreachableNodesOf(snapshot);
  if (unreachable.length > 1) return alarming(`${unreachable.length} DataNodes do not answer`);
  if (unreachable.length) return alarming(`${dataNodeName(unreachable[0])} ${unreachable[0].outageText}`);
  if (chunks) return "All chunks have enough replicas";
  return files ? `There ${isOrAre(files)} ${counted(files, "file")}, with no data yet` : "There are no files yet";
}

/** Say which DataNodes are down and for how long, or that all are up. */
function downNodesText(snapshot) {
  const downNodes = downNodesOf(snapshot);
  if (downNodes.length) {
    const duration = ({ outageSeconds }) => (outageSeconds ? ` for ${formatDuration(outageSeconds)}` : "");
    return [describeNodes(downNodes, (node) => node.outageText, "are down", duration), ". "];
  }
  if (!snapshot.dataNodes.length) return "No DataNode has reported yet. ";
  return unreachableNodesOf(snapshot).length ? "" : "All DataNodes are up. ";
}

/** Say that the NameNode has not noticed yet that some DataNodes do not answer. Return "" if there are no such DataNodes. */
function unreachableNodesText(snapshot) {
  const nodes = unreachableNodesOf(snapshot);
  if (!nodes.length) return "";
  const isNamedInHeading = nodes.length === 1 && !snapshot.counts.underReplicated && !snapshot.isStarting;
  return [
    !isNamedInHeading && [describeNodes(nodes, (node) => node.outageText, "do not answer"), ". "],
    `The NameNode still counts ${nodes.length > 1 ? "their" : "its"} replicas. `,
  ];
}

/** Say which DataNodes are being decommissioned, which can be stopped, and how many chunks are moving. */
function decommissioningText({ dataNodes, counts }) {
  const leaving = dataNodes.filter((node) => node.up && node.leaves && !node.left);
  const stoppable = dataNodes.filter((node) => node.up && node.left);
  const sentences = [];
  if (leaving.length) {
    const replicasToCopy = sum(leaving.map((node) => node.needed));
    sentences.push(describeNodes(leaving, () => "is being decommissioned", "are being decommissioned"));
    sentences.push(replicasToCopy ? `, with ${counted(replicasToCopy, "replica")} left to copy. ` : ". ");
  }
  if (stoppable.length) {
    sentences.push(describeNodes(stoppable, () => "can be stopped", "can be stopped"));
    sentences.push(": other DataNodes have the chunks. ");
  }
  if (counts.moving) sentences.push(`Moving ${counted(counts.moving, "chunk")} to another disk. `);
  return sentences;
}

/** Describe the states that only an operator can end, safe mode and orphaned chunks, each with its command. */
function operatorNotices({ isReadOnly, counts: { orphans } }) {
  const sentences = [];
  if (isReadOnly) {
    sentences.push("Somebody switched on safe mode, so no names change, and no chunks are copied or deleted. To end it: ");
    sentences.push(h("code", {}, "bloompy fs safemode leave"), ". ");
  }
  if (orphans) {
    sentences.push(
      `${counted(orphans, "chunk")} ${isOrAre(orphans)} newer than the store of the NameNode, and may be the only copy of files. `,
    );
    sentences.push("See ", h("code", {}, "bloompy fs orphans --help"), ". ");
  }
  return sentences;
}

/** Say what the NameNode does about the chunks that lack replicas, or what the user must do. */
function nextStepText(snapshot) {
  const { chunks, missing, underReplicated, copying } = snapshot.counts;
  if (!snapshot.hasLeader) return "There is no leader, so nothing is copied.";
  if (snapshot.isReadOnly) return "";
  if (snapshot.isStarting) return "Copying starts when nearly all chunks are reported.";
  // These chunks still have a replica to copy from.
  const repairable = underReplicated - missing;
  if (repairable && missing) return [`${counted(repairable, "other")} ${isOrAre(repairable)} under-replicated. `, copyingText(snapshot)];
  if (repairable || copying) return copyingText(snapshot);
  if (missing) return "Restart a DataNode that has them.";
  return downNodesOf(snapshot).length && chunks ? "Its chunks are on other DataNodes now." : "";
}

/** Say how many replicas are being copied, or else why none are. */
function copyingText({ counts, neededNodes }) {
  if (counts.copying) return `Copying ${counted(counts.copying, "replica")}.`;
  if (!neededNodes) return "Copying starts soon.";
  const subject = neededNodes > 1 ? `${neededNodes} more DataNodes are` : "Another DataNode is";
  return [`${subject} needed for all replicas: `, h("code", {}, "bloompy fs datanode")];
}

/** Create the figures beside the headline. The size is that of the listed directory, and appears once all its parts are known. */
function headlineFigures({ counts, directory, sizeParts }) {
  const sizeLabel = directory === "/" ? "size" : `size of ${clip(printable(baseName(directory)), 16)}/`;
  return [
    figure("files", formatNumber(counts.files)),
    sizeParts && figure(sizeLabel, formatBytes(sum(sizeParts.map((part) => part.total)))),
    figure("chunks", formatNumber(counts.chunks)),
    counts.openFiles > 0 && figure("open", formatNumber(counts.openFiles)),
    figure("missing", formatNumber(counts.missing), counts.missing > 0),
  ];
}
