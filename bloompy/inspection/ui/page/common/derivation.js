/*
 * Shows why a row is there, as a nested list: the row, the rule that derived it, and below that the rows that the rule read.
 *
 * `bloompy/engine/provenance/page_json.py` describes the data. A fact is a row at one node in one tick, and its premises are the facts that
 * it was derived from.
 */

/** A row with this many derivations may have more, as `MAX_WAYS` in `bloompy/engine/provenance/answers.py` explains. */
const MAX_WAYS = 64;

/** The words for a fact that no rule derived, by the `how` of its derivation. */
const INPUT_TEXTS = {
  inserted: "inserted from outside",
  timer: "the timer fired",
  restored: "from the disk",
  given: "there from the start",
  received: "from outside",
  line: "typed",
  expired: "not refreshed in time",
};

/** The words for a fact whose origin is not recorded, by the `how` of its derivation. */
const UNKNOWN_ORIGIN_TEXTS = {
  earlier: "older than the recording",
  unrecorded: "from a time in which the node did not record its rows",
};

/** The words for what happened to a missed message, by its fate. */
const FATE_TEXTS = { lost: "lost", held: "held back", refused: "rejected as corrupted", late: "arrived only" };

/** The words for what the receiver saw of a missed message, by its fate. With any other fate, the message "never came". */
const NON_ARRIVAL_TEXTS = { late: "came too late", "under way": "had not arrived yet", held: "had not arrived yet" };

/**
 * Create the list that explains one fact. It shows the source of each rule once, and explains each fact once.
 *
 * provenance: has `facts` and `rules`, both by number.
 * root: the number of the fact to explain.
 * onSelect: gets a fact that the user clicks.
 * maxDepth: how many levels of premises to show.
 * nameOf: returns the name to show for the address of a node.
 */
function derivationList(provenance, root, { onSelect = null, maxDepth = 9, nameOf = (address) => address } = {}) {
  const shownFacts = new Set();
  const shownRules = new Set();
  const shownCollections = new Set();

  /** Create the item of one fact, with the items of its premises inside. */
  function factItem(number, depth) {
    const fact = provenance.facts[number];
    if (!fact) return h("li", { class: "none" }, "…");
    const { derivation } = fact;
    // A row that only stayed in its table is explained by the earlier fact that put it there.
    const hasOnlyStayed = derivation?.how === "stayed" || derivation?.how === "refreshed";
    if (hasOnlyStayed && provenance.facts[derivation.premises[0]]) return factItem(derivation.premises[0], depth);

    const rule = provenance.rules[derivation?.rule];
    const isNewRule = Boolean(rule) && !shownRules.has(derivation.rule);
    const isRepeated = shownFacts.has(number);
    if (rule) shownRules.add(derivation.rule);
    shownFacts.add(number);
    const isNewCollection = !shownCollections.has(fact.collection);
    shownCollections.add(fact.collection);
    const label = fact.label ? roundNumbers(fact.label) : rowText(fact.collection, fact.row);

    let suffix = "";
    if (isRepeated && derivation?.premises.length) suffix = ", see above";
    else if (derivation?.other_derivations) {
      const atLeast = derivation.other_derivations + 1 >= MAX_WAYS ? "at least " : "";
      suffix = `, and in ${atLeast}${counted(derivation.other_derivations, "other way")}`;
    }

    const children = derivation && !isRepeated && depth < maxDepth ? premiseItems(derivation, depth + 1) : [];
    return h(
      "li",
      {},
      button(`why:${depth}:${number}`, label, onSelect && (() => onSelect(fact)), { class: "fact", title: fact.comment || "" }),
      h("span", { class: "at" }, originText(fact, provenance, nameOf), suffix),
      isNewCollection && fact.comment ? h("span", { class: "meaning" }, fact.comment) : null,
      isNewRule && ruleBlock(rule),
      isNewRule && rule.local_rules && localRules(derivation.rule, rule.local_rules),
      children.length ? h("ul", {}, children) : null,
    );
  }

  /** Create the items for all that a derivation rests on: absent rows, rows of other nodes, and premises. */
  function premiseItems(derivation, depth) {
    const items = [
      ...(derivation.absences || []).map(absenceItem),
      ...(derivation.unknown_rows || []).map((text) => h("li", {}, h("span", { class: "fact" }, text))),
      ...derivation.premises.map((premise) => factItem(premise, depth)),
    ];
    if (derivation.omitted_premises) items.push(h("li", { class: "none" }, `and ${counted(derivation.omitted_premises, "more row")}`));
    return items;
  }

  return h("ul", { class: "why" }, factItem(root, 0));
}

/** Return where a fact came from, such as "sent by shop in tick 3" or "bank, tick 4". */
function originText(fact, provenance, nameOf) {
  const { how, message, rule, inserted_by: insertedBy } = fact.derivation || {};
  // Only the story of an incident has `recording_gaps`.
  const isIncident = Boolean(provenance.recording_gaps);
  if (message && insertedBy) return `sent by ${nameOf(message.sender)} in ${insertedBy}${latenessText(message.late_s)}`;
  if (message?.tick) return `sent by ${nameOf(message.sender)} in tick ${message.tick}${latenessText(message.late_s)}`;
  if (message && isIncident) return `sent by ${message.sender}; no rule is known for that`;
  if (how === "earlier" && isIncident) return `${fact.node}, from before this incident`;
  if (message?.receiver_only) return `from ${nameOf(message.sender)} at ${formatTime(fact.time)}`;
  if (UNKNOWN_ORIGIN_TEXTS[how]) return UNKNOWN_ORIGIN_TEXTS[how];
  if (INPUT_TEXTS[how] && !provenance.rules[rule]) {
    const when = fact.tick ? ` at ${formatTime(fact.time)}` : "";
    return `${insertedBy ? `inserted by ${insertedBy}` : INPUT_TEXTS[how]}, ${nameOf(fact.node)}${when}`;
  }
  return fact.node === undefined ? "" : `${nameOf(fact.node)}, tick ${fact.tick}`;
}

/** Return ", 0.5 s late" for a delayed message, and "" for any other. */
const latenessText = (seconds) => (seconds ? `, ${formatTime(seconds)} late` : "");

/** Create the item of a row that was absent. If a lost or late message would have brought the row, name that message below it. */
function absenceItem({ text, missed_message: message }) {
  const absentRow = h("span", { class: "fact" }, text);
  if (!message) return h("li", {}, absentRow);
  const time = formatTime(message.time);
  let fate = ` at ${time}, still in flight`;
  if (message.fate !== "under way") fate = `, ${FATE_TEXTS[message.fate]} at ${time}${latenessText(message.late_s)}`;
  const messageItem = h(
    "li",
    {},
    h(
      "span",
      { class: "lack" },
      `✕ ${rowText(message.channel, message.row, message.columns, message.row[0])} ${NON_ARRIVAL_TEXTS[message.fate] || "never came"}`,
    ),
    h("span", {}, `sent by ${message.sender} in tick ${message.tick}${fate}`),
  );
  return h("li", {}, absentRow, h("ul", {}, messageItem));
}

/** Create a block with the label, the place and the source of a rule. */
const ruleBlock = ({ label, place, text }) => codeBlock(h("small", {}, `${label}, ${place}`), ruleLines(text));

/** Create a folded list of the rules that each node runs in place of a rule over several nodes. */
function localRules(ruleNumber, sources) {
  const blocks = sources.map((source) => codeBlock(ruleLines(source)));
  return h("details", { "data-key": `became:${ruleNumber}` }, h("summary", {}, "as each node runs it"), blocks);
}

/** Return a span for each line of a rule. A statement in blocks comes last, after its enclosing lines. */
function ruleLines(source) {
  const lines = source.split("\n");
  return lines.flatMap((line, index) => {
    const spans = statementLines(line);
    for (const span of spans) {
      // Half of Python's indentation is enough, and the panels are narrow.
      span.style.marginLeft = `${(line.length - line.trimStart().length) / 2}ch`;
      span.classList.toggle("enclosing", index < lines.length - 1);
    }
    return spans;
  });
}

/** Break a statement before the first `for` and each `if` of its outer comprehension. Return a span for each line. */
function statementLines(source) {
  let bracketDepth = 0;
  let hasSeenFor = false;
  let broken = "";
  for (let i = 0; i < source.length; i++) {
    if ("([{".includes(source[i])) bracketDepth++;
    else if (")]}".includes(source[i])) bracketDepth--;
    if (bracketDepth === 1) {
      const isFirstFor = !hasSeenFor && source.startsWith(" for ", i);
      if (isFirstFor || source.startsWith(" if ", i)) broken += "\n";
      hasSeenFor ||= isFirstFor;
    }
    broken += source[i];
  }
  // look.css indents the class "on".
  return broken.split("\n").map((line, index) => h("span", { class: index ? "on" : "" }, line.trim()));
}
