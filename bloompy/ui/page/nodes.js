/* ---- nodes: how much each does, who leads, who is down, whom the selected one sends to, and what it holds */

/** Short names of addresses: hosts without what all of them have in common, and ports where these tell nodes apart. Other names stay. */
function shortNames(ids) {
  const parts = ids.map((id) => /^(.+):(\d+)$/.exec(id));
  if (!ids.length || !parts.every(Boolean)) return new Map(ids.map((id) => [id, id]));
  const hosts = [...new Set(parts.map(([, host]) => host))], numbers = hosts.every((one) => /^[\d.]+$/.test(one)), turned = (labels) => (numbers ? labels : labels.reverse());
  const labels = hosts.map((one) => turned(one.split("."))); // of numbers the first are alike, of names the last
  let alike = 0; while (hosts.length > 1 && labels.every((one) => one.length > alike + 1 && one[alike] === labels[0][alike])) alike++;
  const short = (host) => turned(turned(host.split(".")).slice(alike)).join(".");
  return new Map(parts.map(([id, host, port]) => [id, hosts.length === 1 ? port : hosts.length === ids.length ? short(host) : `${short(host)}:${port}`]));
}

{
  const LOW = 104, NOTES = 112, GAP = 14, WIDEST = 96, ROWS = 8, LONGEST = 12;
  const my = { moment: null, top: null, node: "", table: "", rule: null, row: null, why: null, many: false, rows: false, find: "", found: null, opened: new Set() }; // no moment: the last one
  let told = null, names = new Map(), held = null, order = [], tables = { node: "", at: 0, names: [] };

  /* -- what was told */

  /** Take in what the server says of the moments since the last time. Returns false where it has to tell all. */
  function take(said) {
    const known = told && told.version === said.version && said.since <= told.last + 1 && said.since >= told.start;
    if (!known && said.since > said.first) return false;
    const start = known ? told.start : said.since, place = (old, now) => [...old.slice(0, said.since - start), ...now];
    told = { ...said, start, frames: place(known ? told.frames : [], said.frames), nodes: new Map(said.nodes.map((one) => [one.id, { ...one, ticks: place(known ? told.nodes.get(one.id).ticks : [], one.ticks) }])) };
    const own = [...told.nodes.values()];
    names = shortNames(own.map((one) => one.id));
    return true;
  }
  const moment = () => Math.max(told.first, Math.min(told.last, my.moment ?? told.last));
  const end = (n) => (n + 1) * told.moment_s;
  const within = (stretches, time) => stretches.some(([from, to]) => from < time && (to === null || to >= time));
  const up = (one, n) => !within(one.downs, end(n)), leads = (one, n) => within(one.leads, end(n) - told.moment_s / 4) && up(one, n);
  const ticks = (one, n) => one.ticks[n - told.start] || 0, frames = (n) => told.frames[n - told.start] || 0;
  const clock = (time) => (told.live ? new Date(time * 1000).toLocaleTimeString("en-GB") : `${time.toFixed(Math.max(0, -Math.floor(Math.log10(told.moment_s) + 1e-9)))} s`);
  const lasting = (s) => (s < 60 ? `${s.toFixed(1)} s` : s < 3600 ? `${Math.floor(s / 60)} min ${Math.floor(s % 60)} s` : `${Math.floor(s / 3600)} h ${Math.floor((s % 3600) / 60)} min`);
  const listed = (items, most = 4) => items.slice(0, most).flatMap((one, i) => [i ? (i === Math.min(items.length, most) - 1 && items.length <= most ? " and " : ", ") : "", one]).concat(items.length > most ? ` and ${items.length - most} more` : []);

  /** By kind of program: who has a leader first, then the few before the many, clients last. */
  function groups() {
    const found = new Map();
    for (const one of told.nodes.values()) { const name = one.client ? "clients" : one.kind ? `${one.kind}s` : "no answer yet"; if (!found.has(name)) found.set(name, []); found.get(name).push(one); }
    const rank = ([name, [first]]) => (first.client ? 2 : first.elects ? 0 : 1);
    for (const several of found.values()) several.sort((a, b) => a.id.localeCompare(b.id, "en", { numeric: true }));
    return [...found].sort((a, b) => rank(a) - rank(b) || a[1].length - b[1].length || a[0].localeCompare(b[0]));
  }

  /* -- columns: each node has one, unless there are too many; then those that say something have, and the others of a kind share one */

  function columns(width) {
    const narrowest = Math.max(34, 8 + 7.3 * Math.max(...[...names.values()].map((one) => Math.min(one.length, LONGEST)))), all = groups(), room = width - GUTTER - (wide() ? NOTES : 0), n = moment();
    const total = all.reduce((sum, [, several]) => sum + several.length * narrowest + GAP, 0);
    let left = Math.floor((room - GAP * all.length) / narrowest) - all.length;
    const telling = (one) => one.id === my.node || leads(one, n) || !up(one, n), tight = total > room, shown = new Set();
    if (tight) {
      for (const [, several] of all) for (const one of several.filter(telling)) if (left > 0 || one.id === my.node) { shown.add(one.id); left--; }
      for (const [, several] of [...all].sort((a, b) => a[1].length - b[1].length)) { const rest = several.filter((one) => !shown.has(one.id)); if (rest.length <= left) { rest.forEach((one) => shown.add(one.id)); left -= rest.length; } }
    }
    const found = all.map(([name, several]) => {
      const single = several.filter((one) => !tight || shown.has(one.id) || my.opened.has(name)), rest = several.filter((one) => !single.includes(one));
      return { name, wide: 6.6 * name.length + 8, parts: [...single.map((one) => ({ id: one.id, nodes: [one] })), ...(rest.length ? [{ id: `more:${name}`, more: name, nodes: rest, single: single.length }] : [])] };
    });
    let lane = WIDEST, fixed = new Set();
    for (let again = 0; again < 4; again++) { // a group is at least as wide as its name
      const free = found.filter((one) => !fixed.has(one)), taken = [...fixed].reduce((sum, one) => sum + one.wide, 0), count = free.reduce((sum, one) => sum + one.parts.length, 0);
      lane = Math.max(narrowest, Math.min(WIDEST, (room - taken - GAP * found.length) / Math.max(1, count)));
      const more = free.filter((one) => one.parts.length * lane < one.wide); if (!more.length) break; more.forEach((one) => fixed.add(one));
    }
    let x = GUTTER;
    for (const one of found) {
      const across = Math.max(one.wide, one.parts.length * lane), own = across / one.parts.length; one.x = x + across / 2;
      one.parts.forEach((part, i) => { part.x = x + own * (i + 0.5); }); x += across + GAP;
    }
    return { groups: found, parts: found.flatMap((one) => one.parts), lane, end: x - GAP };
  }

  /* -- the picture */

  function events(from, until) {
    const found = [], inside = (time) => time !== null && time >= from * told.moment_s && time <= end(until);
    for (const one of told.nodes.values()) {
      if (one.client) continue;
      for (const [since, to] of one.downs) { if (inside(since)) found.push([since, one.id, "is down"]); if (inside(to)) found.push([to, one.id, "is back"]); }
      for (const [since] of one.leads) if (inside(since)) found.push([since, one.id, "leads"]);
    }
    return found.sort((a, b) => a[0] - b[0]);
  }

  function draw() {
    if (!told) return [];
    if (!told.nodes.size) return h("div", { class: "part" }, h("pre", { class: "rule" }, "bloompy ui --connect HOST:PORT"));
    const stage = $("stage"), room = wide() ? stage.clientHeight : 620, layout = columns(stage.clientWidth), n = moment(), count = Math.min(told.last - told.first + 1, Math.max(6, Math.floor((room - 48 - LOW) / 21)));
    if (my.moment === null || my.top === null) my.top = told.last - count + 1;
    my.top = Math.max(told.first, Math.min(my.top, n - 3, told.last - count + 1)); if (n >= my.top + count) my.top = n - count + 1;
    const top = my.top, high = wide() ? Math.min(30, (room - 48 - LOW) / count) : 21, width = Math.max(stage.clientWidth, layout.end + (wide() ? NOTES : 0)), y = (time) => (time / told.moment_s - top) * high, parts = [], place = {};
    for (const part of layout.parts) for (const one of part.nodes) place[one.id] = part.x;
    order = layout.parts.filter((part) => !part.more).map((part) => part.id);
    parts.push(s("rect", { x: 0, y: high * (n - top), width, height: high, fill: "var(--ask-soft)" }));
    const most = {}; for (const group of layout.groups) { let peak = 1; for (const part of group.parts) for (let i = top; i < top + count; i++) peak = Math.max(peak, part.nodes.reduce((sum, one) => sum + ticks(one, i), 0) / part.nodes.length); for (const part of group.parts) most[part.id] = peak; }
    for (let i = top; i < top + count; i++) if (i % 4 === 3 ? Math.abs(i - n) > 1 || i === n : i === n) parts.push(s("text", { class: i === n ? "" : "dim", x: GUTTER - 16, y: high * (i - top + 0.5) + 4, "text-anchor": "end" }, clock(end(i))));
    for (const part of layout.parts) {
      parts.push(s("line", { x1: part.x, x2: part.x, y1: 0, y2: high * count, stroke: "var(--life)", "stroke-dasharray": "2 5" }));
      for (let i = top; i < top + count; i++) {
        const there = part.nodes.filter((one) => up(one, i)); if (!there.length) continue;
        const did = there.reduce((sum, one) => sum + ticks(one, i), 0) / there.length, half = 1 + (layout.lane * 0.36 * did) / most[part.id];
        parts.push(s("rect", { class: `river${there.some((one) => leads(one, i)) ? " leads" : ""}${i > n ? " past" : ""}`, x: part.x - half, y: high * (i - top) + 1, width: 2 * half, height: high - 2, rx: 1.5 }));
      }
    }
    const notes = [];
    for (const [time, id, what] of events(top, top + count - 1)) {
      if (what === "is down") parts.push(s("path", { class: "cross", d: `M${place[id] - 7} ${y(time) - 7}l14 14m0 -14l-14 14` }));
      notes.push([Math.max(8, y(time)), `${clip(names.get(id), LONGEST)} ${what}`, what === "is down" ? "wrong" : what === "leads" ? "" : "dim"]);
    }
    if (wide()) notes.forEach((one, i) => { if (i && one[0] - notes[i - 1][0] < 17) one[0] = notes[i - 1][0] + 17; if (one[0] < high * count) parts.push(s("text", { class: one[2], x: layout.end + 10, y: one[0] + 4 }, one[1])); });
    const pick = (event) => { const at = Math.floor((event.clientY - event.currentTarget.getBoundingClientRect().top) / high); if (at >= 0 && at < count) NODES.go(top + at - told.first); };
    const button = (part) => (part.more ? [part.id, part.x, part.single ? `${part.nodes.length} more` : `all ${part.nodes.length}`] : [part.id, part.x, clip(names.get(part.id), LONGEST)]);
    return [columnHeads(layout, n, button, width), s("svg", { width, height: high * count + LOW, role: "img", "aria-label": "Ticks of each node over time", onclick: pick }, parts, links(place, high * count + 14, width))];
  }

  /** The name of a group; of one that was opened it folds it again, and stands where that begins. */
  function groupHead(one) {
    if (!my.opened.has(one.name)) return h("span", { class: "group", style: `left:${one.x}px;transform:translateX(-50%)` }, one.name);
    return h("button", { class: "group", "data-key": `group:${one.name}`, style: `left:${one.parts[0].x - 16}px;border:0;padding:0;background:none;cursor:pointer`, title: "Show fewer", onclick: () => { my.opened.delete(one.name); show(); } }, `${one.name} ▸◂`);
  }

  function columnHeads(layout, n, button, width) {
    const own = layout.lane < 60 ? ";font-size:12px;padding:0 3px" : "";
    return h("div", { class: "heads grouped", style: `width:${width}px` }, layout.groups.map(groupHead), layout.parts.map((part) => {
      const [id, x, text] = button(part), down = part.nodes.filter((one) => !up(one, n)).length;
      const what = part.more ? `${part.nodes.length} more ${part.more}, ${down ? `${down} down` : "all up"}: show them` : id;
      return h("button", { "data-key": `head:${id}`, class: `head${!part.more && down ? " down" : ""}`, style: `left:${x}px${own}`, title: what, "aria-label": what, "aria-pressed": String(id === my.node), onclick: () => { if (part.more) { my.opened.add(part.more); show(); } else NODES.choose(id); } }, text);
    }));
  }

  /** Whom the selected node sends to, in the selected moment. */
  function links(place, base, width) {
    const from = place[my.node], sums = new Map(), parts = [s("line", { x1: 0, x2: width, y1: base - 8, y2: base - 8, stroke: "var(--line)" }), s("text", { class: "dim", x: GUTTER - 16, y: base + 10, "text-anchor": "end" }, "sends")];
    for (const [to, n] of held?.sends || []) if (place[to] && place[to] !== from) sums.set(place[to], (sums.get(place[to]) || 0) + n);
    const top = Math.max(1, ...sums.values()), thickest = sums.size > 16 ? 0.5 : 3;
    for (const [x, n] of sums) { const rx = Math.abs(x - from) / 2; parts.push(s("path", { class: "arc", "stroke-width": 1 + thickest * (n / top), d: `M${from} ${base + 18}A${rx} ${Math.min(66, 10 + rx * 0.17)} 0 0 ${x > from ? 0 : 1} ${x} ${base + 18}` })); }
    for (const [x, n] of sums) parts.push(s("text", { class: "halo ask", x, y: base + 10, "text-anchor": "middle", "font-weight": 700 }, n.toLocaleString("en")));
    if (from) parts.push(s("circle", { cx: from, cy: base + 10, r: 5, fill: "var(--ask)" }));
    return parts;
  }

  /* -- the answer, in words */

  /** What it is, and its name as on its column. */
  const named = (one) => (one.kind ? `${one.kind} ${names.get(one.id)}` : one.id);
  /** So much a second, in the last second before the selected moment. */
  function rate(of) {
    const n = moment(), moments = Math.max(1, Math.round(1 / told.moment_s)); let sum = 0;
    for (let i = 0; i < moments; i++) sum += of(Math.max(told.first, n - i));
    return Math.round(sum / (moments * told.moment_s));
  }

  function said() {
    if (!told) return h("div", {}, h("h1", {}, "Asking the nodes …"));
    if (!told.nodes.size) return h("div", {}, h("h1", {}, h("em", {}, `${listed((told.silent || []).map(([one]) => one)).join("") || "The node"} ${told.silent?.length > 1 ? "do" : "does"} not answer`)), h("p", {}, [...new Set((told.silent || []).map(([, why]) => why).filter(Boolean))].join("; "), " It appears here as soon as it answers."));
    const n = moment(), own = [...told.nodes.values()].filter((one) => !one.client), down = own.filter((one) => !up(one, n)), leaders = own.filter((one) => leads(one, n)).map(named);
    const since = (one) => end(n) - one.downs.filter(([from]) => from < end(n)).at(-1)[0], elects = own.some((one) => one.elects), headless = !leaders.length && !elects;
    const rest = headless && down.length === 1 ? `For ${lasting(since(down[0]))}.${own.length > 1 ? ` ${own.length > 2 ? "All others are" : "The other one is"} up.` : ""}`
      : down.length ? listed(down.map((one) => h("span", { title: one.id }, h("strong", {}, `${named(one)} is down`), ` for ${lasting(since(one))}`))) : headless ? "" : own.length === 1 ? "It is up." : "All nodes are up.";
    const title = leaders.length ? `${listed(leaders).join("")} ${leaders.length > 1 ? "lead" : "leads"}` : elects ? h("em", {}, "There is no leader") : down.length ? h("em", { title: down.map((one) => one.id).join(", ") }, down.length === 1 ? `${named(down[0])} is down` : `${down.length} nodes are down`) : own.length > 1 ? `${own.length === 2 ? "Both" : `All ${own.length}`} nodes are up` : own.length ? `${named(own[0])} is up` : "There are only clients";
    return [h("div", {}, h("h1", {}, title), h("p", {}, rest), (told.silent || []).map(([one, why]) => h("p", {}, h("strong", {}, `${one} does not answer`), why ? `: ${why}` : ""))),
      h("div", { class: "aside" }, figure("nodes", down.length ? `${own.length - down.length} of ${own.length}` : String(own.length), down.length), figure("messages a second", rate(frames).toLocaleString("en")), figure("ticks a second", rate((i) => own.reduce((sum, one) => sum + ticks(one, i), 0)).toLocaleString("en")))];
  }

  /* -- the selected node */

  /** The tables in the order in which they changed, which stays for some seconds: who wants to click on one must find it there. */
  function sorted(found) {
    if (tables.node !== my.node || Date.now() - tables.at > 5000) tables = { node: my.node, at: Date.now(), names: found.map(([name]) => name) };
    const place = new Map(tables.names.map((name, i) => [name, i]));
    return [...found].sort((a, b) => (place.get(a[0]) ?? 1e9) - (place.get(b[0]) ?? 1e9));
  }

  function panel() {
    const one = told?.nodes.get(my.node); if (!one) return [];
    const n = moment(), state = !up(one, n) ? "is down" : `${leads(one, n) ? "leads, " : ""}${count(rate((i) => ticks(one, i)), "tick")} a second`, who = h("div", { class: "who" }, h("h2", {}, one.id), h("span", {}, one.client ? "a client" : state));
    const say = (...text) => [who, h("div", { class: "part none" }, ...text)];
    if (one.client) return say("This is a client. It has no tables.");
    if (!up(one, n)) return say(`Its last message came at ${clock(one.downs.filter(([from]) => from < end(n)).at(-1)[0])}. `, one.trouble ? `${one.trouble}. ` : "", "Choose an earlier time to see what it did.");
    if (!held || held.node !== my.node) return say("Asking the node …");
    if (!held.holds) return say(held.error, held.hint ? h("p", {}, held.hint) : null);
    const { tables: found, table, rules, counts } = held.holds, all = sorted(found), shown = my.many ? all : all.slice(0, ROWS);
    if (!my.many && table && !shown.some(([name]) => name === table.name)) shown.push(...all.filter(([name]) => name === table.name));
    return [who,
      h("div", { class: "part" }, h("h3", {}, "Tables", h("small", {}, told.live && my.moment !== null ? "as they are now, last changed first" : "last changed first")), h("div", { class: "acts" },
        shown.map(([name, size]) => h("button", { class: "act", title: name, "data-key": `act:${name}`, "aria-pressed": String(name === table?.name), onclick: () => { Object.assign(my, { table: name, picked: true, row: null, why: null, find: "", found: null }); refresh(); } }, h("code", {}, short(name)), " ", h("span", { class: "none" }, size.toLocaleString("en")))),
        all.length > shown.length ? h("button", { class: "act", "data-key": "act:more", style: "border-color:transparent;background:none", onclick: () => { my.many = true; show(); } }, h("span", { class: "none" }, `and ${all.length - shown.length} more`)) : null)),
      table ? h("div", { class: "part" }, rowsOf(table)) : null,
      my.why ? h("div", { class: "part" }, h("h3", {}, "Why"), my.why.said ? h("p", { class: "none" }, my.why.said, my.why.hint ? [": ", h("code", {}, my.why.hint)] : null) : h("ul", { class: "why" }, why(my.why, my.why.root, { fold: 3 }))) : null,
      h("div", { class: "part" }, h("h3", {}, "Rules", h("small", {}, rules ? "by time" : "by new rows")), meters(rules || counts || []), rules ? null : h("p", { class: "none" }, "To see times, create the program with ", h("code", {}, "profile=True"), ", or start its command with ", h("code", {}, "--set profile=1"), "."))];
  }

  function rowsOf(table) {
    const most = my.rows ? 40 : ROWS, found = my.find ? my.found : table, rows = (found?.rows || []).slice(0, my.find ? 40 : most).map((one) => ({ cells: [...one.cells, one.ago === null ? "" : ago(one.ago)], how: one.how, id: one.how !== "-" ? one.key : null }));
    const some = `${rows.some((one) => one.how) ? "the latest " : ""}${rows.length} of ${count(table.total, "row")}`, note = my.find ? (found ? `${found.total.toLocaleString("en")} of ${count(found.of, "row")}` : "searching …") : table.total > rows.length ? some : "";
    const more = !my.find && table.rows.length > ROWS ? h("button", { class: "act", "data-key": "act:rows", onclick: () => { my.rows = !my.rows; show(); } }, my.rows ? "fewer rows" : table.total > table.rows.length ? `${table.rows.length} rows` : "all rows") : null;
    const input = table.total > ROWS ? h("input", { class: "act", type: "search", "data-key": "find", value: my.find, placeholder: "Find", "aria-label": `Find in ${table.name}`, oninput: (event) => { my.find = event.target.value; my.found = null; search(table.name); } }) : null;
    return [tableOf(table.name, [...table.columns, "changed"], rows, { chosen: my.row, note, pick: (id) => explain(table.name, id), total: my.find && found ? found.total : rows.length }), h("div", { class: "acts" }, more, input)];
  }

  /** Look for a text when nothing more was typed for a moment. */
  async function search(table) {
    const text = my.find, node = my.node;
    await pause(250);
    if (!text || text !== my.find) { if (!my.find) show(); return; }
    let found; try { found = await ask("nodes/find", { node, table, text, moment: moment() }); } catch { return; }
    if (text === my.find && node === my.node && table === my.table) { my.found = { ...found, at: Date.now() }; show(); }
  }

  /** Rules with their runs and time, or with their new rows only. */
  function meters(rules) {
    if (!rules.length) return h("p", { class: "none" }, "No rule has found a row yet.");
    const total = rules[0].at(-1);
    return rules.slice(0, 7).map(([label, place, head, text, runs, took]) => h("button", { class: "meter", "data-key": `rule:${text}`, "aria-pressed": String(my.rule === text), onclick: () => { my.rule = my.rule === text ? null : text; show(); } },
      h("code", {}, `${label} → ${short(head)}`), h("span", {}, took === undefined ? "" : `${runs.toLocaleString("en")}×`), h("span", {}, took === undefined ? count(runs, "row") : took < 0.0995 ? `${+(took * 1000).toPrecision(2)} ms` : `${+took.toPrecision(3)} s`), h("i", { style: `width:${(100 * (took ?? runs)) / total}%` }), my.rule === text ? h("pre", { class: "rule", style: "grid-column:1/-1" }, h("small", {}, place), layout(text)) : null));
  }

  async function explain(collection, key) {
    if (my.row === key) { my.row = my.why = null; show(); return; }
    my.row = key; my.why = { said: "Looking for the reason …" }; show();
    try { const found = await ask("nodes/why", { node: my.node, collection, key, moment: moment() }); if (my.row === key) my.why = found; } catch (error) { if (my.row === key) my.why = error || { said: "The node does not answer." }; }
    show();
  }

  /* -- asking */

  async function look() {
    const n = moment(), node = my.node, one = told?.nodes.get(node);
    if (!one) return;
    let found = { sends: [], holds: null };
    try { if (up(one, n) && !one.client) found = await ask("nodes/node", { node, moment: n, table: my.table }); } catch (error) { if (error === null) return; if (error instanceof Error) throw error; found = { ...found, error: error.said, hint: error.hint }; }
    if (node !== my.node) return;
    if (my.found && Date.now() - my.found.at > 5000) search(my.table);
    held = { ...found, node }; my.table = found.holds?.table?.name || "";
  }
  async function refresh() { show(); await look(); show(); }
  let looking = null; // one that just went down takes long to answer: all else is shown meanwhile, and it is not asked again

  const NODES = VIEWS.nodes = {
    title: "Nodes",
    async load() {
      if (held) looking ||= look().finally(() => { looking = null; }); // at once, so that one waits for both only as long as for one
      if (!take(await ask("nodes/all", { after: told ? told.last : 0 }))) take(await ask("nodes/all", { after: 0 }));
      const own = groups().flatMap(([, several]) => several), leader = own.find((one) => leads(one, told.last));
      if (!told.nodes.has(my.node) || (!my.picked && leader && leader.id !== my.node)) { my.node = (leader || own[0])?.id || ""; my.table = ""; held = null; } // until somebody picks one
      if (held) await Promise.race([looking, pause(500)]); else refresh(); // what all do is there at once, what one holds may take longer
    },
    said, draw, panel,
    steps: () => (told && told.nodes.size ? told.last - told.first + 1 : 0), now: () => moment() - told.first,
    go(i) { my.moment = told.first + i >= told.last ? null : told.first + i; refresh(); },
    label: (i) => `${told.live && told.first + i === told.last ? "now, " : ""}${clock(end(told.first + i))}`,
    marks(px) {
      const all = Array.from({ length: told.last - told.first + 1 }, (_, i) => frames(told.first + i)), top = Math.max(1, ...all), y = (n) => 37 - (32 * n) / top;
      return [s("path", { d: `M${px(0)} 37${all.map((n, i) => `L${px(i).toFixed(1)} ${y(n).toFixed(1)}`).join("")}L${px(all.length - 1)} 37Z`, fill: "var(--fill)" }), s("text", { class: "dim halo", x: 10, y: 14 }, "messages"),
        events(told.first, told.last).filter(([, , what]) => what === "is down").map(([time]) => { const x = px(time / told.moment_s - told.first); return s("path", { class: "cross", d: `M${x - 4} 16l8 8m0 -8l-8 8` }); })];
    },
    nodes: () => order, node: () => my.node,
    choose(id) { Object.assign(my, { node: id, picked: true, table: "", find: "", found: null, row: null, why: null, rule: null, many: false }); held = null; refresh(); },
    pressed(key) {
      if (key !== "f" || !told) return false;
      const down = events(told.first, told.last).filter(([, , what]) => what === "is down").at(-1);
      if (down) { Object.assign(my, { node: down[1], picked: true, table: "" }); held = null; NODES.go(Math.min(told.last, Math.floor(down[0] / told.moment_s) + 1) - told.first); }
      return true;
    },
  };
}
