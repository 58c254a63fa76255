/*
 * Draws the messages in the diagram of the view Run, each as an arrow with a label.
 *
 * An arrow bends if a straight one would touch a tick of a node in between. A label gets the first of several places that is free, and is
 * left out if none is.
 */

/** The bends to try for an arrow, in px. The middle of the arrow moves down by half as much. */
const ARROW_BENDS = [0, -44, 44, -64, 64];

/** Draw all arrows, and then all labels. `layout` is the result of `layOutColumns`. */
function drawArrows(lines, layout, causes) {
  const curves = run.arrows.map((arrow) => planCurve(arrow, lines, layout, causes)).filter(Boolean);
  // The first curves get the best places for their labels.
  curves.sort((a, b) => labelRank(a) - labelRank(b));
  const momentPoints = run.moments.map((moment, index) => ({ x: layout.xByNode[moment.node], y: momentYs[index] }));
  const occupiedPoints = momentPoints.filter(({ x }) => x !== undefined);
  const labels = curves.map((curve) => drawArrowLabel(curve, curves, occupiedPoints, layout.columnWidth));
  return [curves.map(drawArrow), labels];
}

/** Rank a curve: first come the causes of the selected row, then the messages that did not arrive, then all others. */
function labelRank(curve) {
  if (curve.isCause) return 0;
  return curve.hasArrived ? 2 : 1;
}

/**
 * Work out the geometry of an arrow. Return null if an end is not in the diagram, or if both ends are in the same column.
 *
 * The result has the x of both columns (`senderX`, `receiverX`), the `tipX` at which the arrow ends, its `direction` (1 is to the right),
 * the function `yAt(x)`, and some `points` along the curve. `arrivesBeforeTick` says that it ends on a line above the tick that reads it.
 */
function planCurve(arrow, lines, { xByNode, columnWidth }, causes) {
  const line = lines.find((candidate) => candidate.arrow === arrow);
  const endY = line?.y ?? momentYs[arrow.end];
  const startY = arrow.start === arrow.end ? endY : momentYs[arrow.start];
  const senderX = xByNode[arrow.sender];
  const receiverX = xByNode[arrow.receiver];
  if (startY === undefined || endY === undefined || senderX === receiverX) return null;
  const direction = Math.sign(receiverX - senderX);
  const hasArrived = arrow.fate === "arrived";
  const arrivesBeforeTick = Boolean(line) && !line.isLastOfMoment;

  // The tip stops well before a node that the message did not reach, and otherwise at the edge of the symbol there.
  const endMoment = run.moments[arrow.end];
  let tipDistance = 13;
  if (!hasArrived) tipDistance = columnWidth * 0.22;
  else if (arrivesBeforeTick || endMoment.kind !== "tick" || endMoment.node !== arrow.receiver) tipDistance = 3;
  else if (Math.abs(endY - startY) < 30) tipDistance = Math.max(13, String(endMoment.tick).length * 4 + 8);
  const tipX = receiverX - direction * tipDistance;

  const bentY = (bend, x) => {
    const share = (x - senderX) / (receiverX - senderX);
    return startY + (endY - startY) * share + 2 * share * (1 - share) * bend;
  };
  const crossedXs = [...new Set(Object.values(xByNode))].filter((x) => (x - senderX) * direction > 1 && (receiverX - x) * direction > 1);
  const bend = ARROW_BENDS.find((candidate) => crossedXs.every((x) => isClearOfSymbols(x, bentY(candidate, x), xByNode))) ?? 0;
  const yAt = (x) => bentY(bend, x);
  const points = Array.from({ length: 25 }, (_, i) => {
    const x = senderX + ((tipX - senderX) * i) / 24;
    return { x, y: yAt(x) };
  });
  return {
    arrow,
    senderX,
    receiverX,
    tipX,
    direction,
    yAt,
    points,
    hasArrived,
    arrivesBeforeTick,
    isCause: causes.frames.has(arrow.frame),
  };
}

/** Return whether an arrow can cross the column at `x` at the height `y`, away from its moments and from messages that end before it. */
function isClearOfSymbols(x, y, xByNode) {
  const isFarFrom = (index) => Math.abs(momentYs[index] - y) > 17;
  const avoidsMoments = run.moments.every((moment, index) => xByNode[moment.node] !== x || isFarFrom(index));
  return avoidsMoments && run.arrows.every((arrow) => arrow.fate === "arrived" || xByNode[arrow.receiver] !== x || isFarFrom(arrow.end));
}

/** Return the class that fades an arrow until the selected moment reaches its arrival, or its start if it never arrives. */
const arrowFading = ({ arrow, hasArrived }) => fadedIfLater(hasArrived ? arrow.end : arrow.start);

/** Draw one arrow. The user can click a message that did not arrive. */
function drawArrow(curve) {
  const { arrow, senderX, receiverX, tipX, direction, yAt, hasArrived } = curve;
  const highlight = curve.isCause && "asked";
  let lineStyle = "";
  if (isDropped(arrow)) lineStyle = "lost";
  else if (!hasArrived) lineStyle = "waits";
  else if (arrow.approximate) lineStyle = "about";

  // A sender without a recording has no symbol to keep clear of.
  const startsAtSymbol = run.moments[arrow.start].node === arrow.sender || !arrow.approximate;
  const startX = senderX + direction * (startsAtSymbol ? 12 : 0);
  const segments = Array.from({ length: 16 }, (_, i) => {
    const x = startX + ((tipX - startX) * (i + 1)) / 16;
    return `L${x.toFixed(1)} ${yAt(x).toFixed(1)}`;
  });
  const endsInDot = hasArrived && (curve.arrivesBeforeTick || run.moments[arrow.end].kind === "arrival");
  return svg(
    "g",
    { class: classes(arrowFading(curve)), onclick: !hasArrived && (() => goToMoment(arrow.end)) },
    svg("title", {}, arrowTooltip(arrow)),
    svg("path", { class: classes("msg", lineStyle, highlight), d: `M${startX} ${yAt(startX)}${segments.join("")}` }),
    isDropped(arrow) ? drawCross(tipX, yAt(tipX), 6) : svg("path", { class: classes("tip", highlight), d: arrowheadPath(curve) }),
    endsInDot && svg("circle", { class: classes("tip", highlight), cx: receiverX, cy: yAt(receiverX), r: 4 }),
  );
}

/** Return the SVG path of the triangle at the tip of a curve. */
function arrowheadPath({ tipX, direction, yAt }) {
  const tipY = yAt(tipX);
  const angle = Math.atan2(tipY - yAt(tipX - direction * 12), direction * 12);
  const corner = (distance, turn) => `${tipX + Math.cos(angle + turn) * distance} ${tipY + Math.sin(angle + turn) * distance}`;
  return `M${corner(2, 0)}L${corner(9, Math.PI - 0.42)}L${corner(9, Math.PI + 0.42)}Z`;
}

/** Return the tooltip of an arrow: its nodes, its fate, its rows, and what they mean. */
function arrowTooltip(arrow) {
  let fate = arrow.fate;
  if (arrow.approximate && fate === "arrived")
    fate = "about this time; nobody knows how long it took, or whether an unrecorded node got it";
  if (arrow.reason) fate += `, ${arrow.reason}`;
  let rows = arrow.rows.map((row) => messageText(row, arrow)).join("\n");
  if (arrow.omitted_rows) rows += `\nand ${counted(arrow.omitted_rows, "more row")}`;
  const channels = arrow.rows.map(({ collection }) => collection);
  return [`${arrow.sender} → ${arrow.receiver}: ${fate}`, rows, ...commentLines(channels, arrow.sender, arrow.receiver)].join("\n");
}

/** Return the label of an arrow: its first row, and the number of further rows. A long row loses its names, and then its values. */
function arrowLabelText(arrow, columnWidth) {
  const [{ collection, row, label }] = arrow.rows;
  const furtherRows = arrow.rows.length - 1 + (arrow.omitted_rows || 0);
  const suffix = furtherRows ? ` +${furtherRows}` : "";
  const texts = [messageText(arrow.rows[0], arrow), label?.split(/[(:]/)[0] ?? rowText(collection, row, [], arrow.receiver)];
  const fits = (text) => (text + suffix).length <= (columnWidth - 34) / LETTER_WIDTH;
  return (texts.find(fits) ?? label?.split(/[( ]/)[0] ?? withoutModule(collection)) + suffix;
}

/** Return the places to try for the label of a curve, best first. A place is `{x, isBelow}`. */
function labelPlaces({ senderX, receiverX, direction, hasArrived }, columnWidth) {
  // Distances count in columns from the sender. `lastGap` is where the last gap between two columns begins.
  const lastGap = Math.max(1, Math.round(Math.abs(receiverX - senderX) / columnWidth)) - 1;
  const distances = [lastGap + 0.42, 0.5, lastGap + 0.58, 0.35, 0.65];
  if (hasArrived) distances.unshift(lastGap + 0.5);
  const xs = distances.map((distance) => senderX + direction * columnWidth * distance);
  return [...xs.map((x) => ({ x, isBelow: false })), ...xs.map((x) => ({ x, isBelow: true }))];
}

/** Draw the label of a curve where it touches no other curve and none of `occupiedPoints`, and add its own points to these. */
function drawArrowLabel(curve, curves, occupiedPoints, columnWidth) {
  const { arrow, yAt } = curve;
  if (!arrow.rows.length) return null;
  const text = arrowLabelText(arrow, columnWidth);
  const halfWidth = text.length * (LETTER_WIDTH / 2);
  if (halfWidth * 2 > columnWidth - 20) return null;

  const isNear = (point, others, distance) =>
    others.some((other) => Math.abs(point.x - other.x) < distance + 3 && Math.abs(point.y - other.y) < distance);
  const collides = (point) =>
    isNear(point, occupiedPoints, 13) || curves.some((other) => other !== curve && isNear(point, other.points, 7));

  for (const { x, isBelow } of labelPlaces(curve, columnWidth)) {
    // The label runs along the curve. Seven points on its centre line stand for the area that it covers.
    const angle = Math.atan2(yAt(x + 8) - yAt(x - 8), 16);
    const offset = isBelow ? -11 : 10;
    const centerX = x + Math.sin(angle) * offset;
    const centerY = yAt(x) - Math.cos(angle) * offset;
    const points = [-3, -2, -1, 0, 1, 2, 3].map((step) => ({
      x: centerX + (Math.cos(angle) * halfWidth * step) / 3,
      y: centerY + (Math.sin(angle) * halfWidth * step) / 3,
    }));
    const isTooSteep = Math.abs(angle) > 0.75;
    if (isTooSteep || points.some(collides)) continue;
    occupiedPoints.push(...points);

    let color = "dim";
    if (isDropped(arrow)) color = "wrong";
    else if (curve.isCause) color = "ask";
    const position = { x, y: yAt(x) + (isBelow ? 15 : -6), transform: `rotate(${(angle * 180) / Math.PI} ${x} ${yAt(x)})` };
    return svg("text", { class: classes("halo", color, arrowFading(curve)), "text-anchor": "middle", ...position }, text);
  }
  return null;
}
