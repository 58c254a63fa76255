/* The panel of the view Nodes while no server is selected: what happened, the slowest requests, and what the servers did not record. */

/** The sign before a story, by its `mark`. */
const STORY_SIGNS = { down: "✕", back: "○", leads: "▮", elections: "▮", short: "−", slow: "●" };

/** Return the sign of a story. As in the chart, a server that only stood still or did not answer gets "‖", and not "✕". */
const signOf = (story) => (/^(still|silent) /.test(story.id) ? "‖" : STORY_SIGNS[story.mark] || "·");

/** Create an item of a list that takes the view to a moment. If the item is selected already, it takes the view back to the present. */
function momentItem(key, className, moment, ...children) {
  /** Select or deselect the item, unless the event is meant for a link or a button inside it. */
  function toggle(event) {
    if (event.target.closest("a, button")) return;
    event.preventDefault();
    if (selection.itemKey === key) goToPresent();
    else goToMoment(moment, key);
  }

  const onkeydown = (event) => {
    if (isActivationKey(event)) toggle(event);
  };
  const isSelected = selection.itemKey === key;
  return h(
    "li",
    { class: className, tabindex: 0, "data-key": key, "aria-current": String(isSelected), onclick: toggle, onkeydown },
    children,
  );
}

/** Create the time of an item, with the weekday if that is not today. */
function timestamp(time) {
  const date = new Date(time * 1000);
  const isOtherDay = cluster.live && date.getDate() !== new Date(cluster.now * 1000).getDate();
  return h("time", {}, formatClock(time), isOtherDay && h("small", {}, date.toLocaleDateString("en-GB", { weekday: "short" })));
}

/** Create the section "What happened". */
function storiesSection() {
  if (!stories.length)
    return titledSection("What happened", "", dimParagraph("Nothing so far. Select a server to see its tables and rules."));
  const hiddenCount = stories.length - selection.storyCount;
  const showMore = () => {
    selection.storyCount += 50;
    redraw();
  };
  return titledSection(
    "What happened",
    "newest first",
    h("ul", { class: "happened" }, stories.slice(0, selection.storyCount).map(storyItem)),
    hiddenCount > 0 && button("stories", `and ${hiddenCount} earlier`, showMore, { class: "act quiet" }),
  );
}

/** Create the item of a story. While it is selected, it has the buttons that open or save its seconds as an incident. */
function storyItem(story) {
  const key = `story:${story.id}`;
  const isSelected = selection.itemKey === key;
  const isBeforeChart = momentAt(story.at) < cluster.first;
  const body = h(
    "div",
    {},
    h("b", {}, printable(story.title)),
    h("p", {}, printable(story.text || "")),
    isSelected && isBeforeChart && h("p", {}, `The picture reaches back only to ${formatClock(earliestTime())}.`),
    isSelected && incidentButtons(key, story.at, story.until ?? story.at),
  );
  // If the chart no longer has the story's moment, the view stays in the present.
  const moment = isBeforeChart ? Infinity : momentAt(story.at);
  return momentItem(
    key,
    classes("story", story.wrong && "wrong"),
    moment,
    timestamp(story.at),
    h("span", { class: "sign" }, signOf(story)),
    body,
  );
}

/** Return the key of one of the `slowestRequests`. */
const requestKey = ({ server, moment }) => `request:${server.id}:${moment}`;

/** Return whether this page has the view Request. */
const canShowPaths = () => about.views.request === true;

/** Return what the view Request has loaded about a request. Return undefined until the user has opened that request. */
const loadedPathOf = (request) => LOADED_REQUESTS.get(requestLink(request));

/** Open the path of a request in the view Request. This view keeps its selection meanwhile. */
function openRequestPath(request) {
  location.hash = requestLink(request);
}

/** Create the section with the five slowest requests of these servers. Return null if they have answered none. */
function slowestRequestsSection(servers) {
  const requests = slowestRequests(servers, cluster.first, cluster.last).slice(0, 5);
  if (!requests.length) return null;
  const items = requests.map((request) => requestItem(request, requests[0].took_s));
  return titledSection("Slowest requests", `since ${formatClock(earliestTime())}`, h("ul", { class: "happened" }, items));
}

/** Create the item of a request, with a bar whose full length stands for `maxSeconds`. A click opens its path, or else its moment. */
function requestItem(request, maxSeconds) {
  const text = printable(request.text);
  const link = canShowPaths() ? h("a", { href: requestLink(request), "data-key": `to:${requestKey(request)}` }, text) : text;
  // Once the path is loaded, the bar shows where the time went.
  const segments = (loadedPathOf(request)?.path.lines || []).map(({ what, label, took_s }) =>
    h("i", { class: `went-${what}`, style: `flex:${1e6 * took_s}`, title: `${printable(label)}, ${formatLatency(took_s)}` }),
  );
  const cells = [
    timestamp(middleOf(request.moment)),
    h("code", { title: text }, link),
    h("span", { class: "none" }, printable(request.server.name)),
    h("span", { class: "n" }, formatLatency(request.took_s)),
    h(
      "i",
      { class: classes("length", segments.length && "whole"), style: `width:${(100 * request.took_s) / (maxSeconds || 1)}%` },
      segments,
    ),
  ];
  if (!canShowPaths()) return momentItem(requestKey(request), "request", request.moment, cells);
  const onclick = (event) => {
    if (!event.target.closest("a")) openRequestPath(request);
  };
  return h("li", { class: "request", onclick }, cells);
}

/** Return why a server does not record. Return "" if it does, or if that is unknown. */
function whyNotRecording({ recording }) {
  if (!recording || recording.records) return "";
  return recording.why || "the recorder is off";
}

/** Create the section that lists the servers that do not record, and the five latest gaps in recordings. Return null if it is empty. */
function unrecordedSection() {
  const servers = allServers();
  const reasons = [...new Set(servers.map(whyNotRecording))].filter(Boolean);
  const reasonRemarks = reasons.map((why) => {
    const affected = servers.filter((server) => whyNotRecording(server) === why);
    // A reason speaks of one server, as in "it waits for a leader".
    const text = affected.length > 1 ? ` do not record. The reason is the same for each: ${why}.` : ` does not record: ${why}.`;
    return remark(strong(listServers(affected)), text);
  });
  const gaps = servers.flatMap((server) => recordingGapsOf(server).map((gap) => ({ server, gap })));
  gaps.sort((a, b) => b.gap.since - a.gap.since);
  const gapRemarks = gaps.slice(0, 5).map(({ server, gap }) => remark(strong(printable(server.name)), ` ${recordingGapText(gap)}.`));
  return reasons.length || gaps.length ? titledSection("Not recorded", "", reasonRemarks, gapRemarks) : null;
}
