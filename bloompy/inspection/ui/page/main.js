/*
 * Starts the page, and runs its frame: the tabs, the timeline at the bottom, the keyboard, and the polling of a live source.
 * Begin reading here. `bloompy/inspection/ui/page.py` joins all scripts into one, with this file last.
 *
 * The frame shows one view at a time. Each view has a folder, whose `view.js` registers an object with these members in `VIEWS`:
 *
 *   title                  the text of its tab. A view without a title has no tab, and only links lead to it.
 *   parentTab              optional: the view whose tab is marked while this view is shown without a tab.
 *   load(isFirst)          asks the server for what the view shows. It may return false if nothing is new. The frame calls it with true
 *                          when the user enters the view or the URL changes, and with false each time that it polls a live source.
 *   headline()             returns the elements for the top of the page.
 *   picture()              returns the elements for the left side.
 *   panel()                returns the elements for the right side, which describe what is selected.
 *   momentCount()          returns how many moments the timeline has.
 *   momentIndex()          returns the index of the moment that is shown.
 *   goToMoment(index)      shows another moment.
 *   momentLabel(index)     returns the time of a moment as text.
 *   timelineMarks(xOf)     returns the SVG elements of the timeline. `xOf(index)` is the position of a moment in px.
 *   columns()              returns the ids of the nodes that the arrow keys step through.
 *   selectedColumn()       returns the id of the selected node.
 *   selectColumn(id)       selects another node.
 *   onKey(key)             optional: handles a key, and returns whether the view used it.
 */

/**
 * The server's answer to "about" (`About` in `bloompy/inspection/ui/request_routing.py`). It lists the views, in the order of their
 * tabs.
 */
let about = { views: {}, state: "", live: false };

/** The view that is shown, and its name. While the named view has nothing to show, `view` is a placeholder. */
let view = null;
let viewName = "";

/** The part of the URL behind "#" with which each view was last shown, by its name. Its tab leads back there. */
const lastHashes = new Map();

/** The views that have data. Until then, a view cannot draw or take keys. One that draws during its `load` adds itself first. */
const loadedViews = new WeakSet();

/** Whether the server refused the last load, so that a placeholder shows the refusal. */
let hasLoadFailed = false;

/** The element on which the user is holding the pointer down, or null. */
let pressedElement = null;

/** Whether the view has changed, but was not drawn because the user was clicking or had selected text. */
let isRedrawPending = false;

/* Drawing */

/** Draw the view again. Keep the focus, the scroll positions, and what is unfolded. */
function redraw() {
  if (!loadedViews.has(view)) return;
  // A browser drops a click if its element is replaced between the press and the release. An answer can arrive at just that moment.
  // The slider and the scroll bars are not replaced, so the view follows them while the user drags.
  isRedrawPending = Boolean(pressedElement?.matches("#said *, #panel *, #stage *"));
  if (isRedrawPending) return;
  const restore = rememberUiState();
  setChildren($("said"), view.headline());
  setChildren($("panel"), view.panel());
  setChildren($("stage"), view.picture());
  restore();
  drawTimeline();
}

/** Draw what had to wait for the user, unless the user is still clicking or has selected text. */
function redrawIfPending() {
  // A redraw would cancel the click, or drop the selection.
  if (isRedrawPending && !pressedElement && getSelection().isCollapsed) redraw();
}

/** Note that a press has ended, and draw what had to wait for it. */
function endPress() {
  pressedElement = null;
  // The timeout lets the click event come first.
  setTimeout(redrawIfPending);
}

/** Note the focus, the scroll positions, and what is unfolded. Return a function that applies them to the new elements. */
function rememberUiState() {
  const byKey = (key, tag = "") => document.querySelector(`${tag}[data-key="${CSS.escape(key)}"]`);
  const focused = document.activeElement;
  const focusedKey = focused?.dataset?.key;
  const textSelection = focused?.type === "search" ? [focused.selectionStart, focused.selectionEnd] : null;
  const scrollTops = [$("stage"), $("panel")].map((element) => [element, element.scrollTop]);
  const scrollLefts = [...document.querySelectorAll(".across")].map((element) => [element.dataset.key, element.scrollLeft]);
  const unfoldedKeys = [...document.querySelectorAll("details[open][data-key]")].map((element) => element.dataset.key);
  return () => {
    for (const key of unfoldedKeys) byKey(key, "details")?.setAttribute("open", "");
    for (const [element, scrollTop] of scrollTops) element.scrollTop = scrollTop;
    for (const [key, scrollLeft] of scrollLefts) if (scrollLeft) byKey(key)?.scrollTo(scrollLeft, 0);
    const successor = focusedKey && byKey(focusedKey);
    if (!successor) return;
    successor.focus({ preventScroll: true });
    if (textSelection) successor.setSelectionRange(...textSelection);
  };
}

/** Draw the slider at the bottom, with the view's marks. Hide it if the view has fewer than two moments. */
function drawTimeline() {
  const lastIndex = view.momentCount() - 1;
  // The centre of the slider's thumb stays 7 px away from each end.
  const width = $("marks").clientWidth - 14;
  $("time").hidden = lastIndex < 1;
  if (lastIndex < 1) return;
  const slider = $("slider");
  slider.max = lastIndex;
  slider.value = view.momentIndex();
  const label = view.momentLabel(view.momentIndex());
  slider.setAttribute("aria-valuetext", label);
  $("when").textContent = label;
  const xOf = (index) => 7 + (width * index) / lastIndex;
  setChildren($("marks"), view.timelineMarks(xOf));
}

/** Return a view that stands in for one with nothing to show. It has a sentence, and perhaps the command that would change that. */
function placeholderView(text, command) {
  return {
    ...NO_TIMELINE_OR_COLUMNS,
    load: async () => {},
    headline: () => bareHeadline(text),
    picture: () => (command ? section(codeBlock(command)) : []),
    panel: () => [],
  };
}

/** Show in the headline how far a slow answer is. */
function showProgress(text) {
  setChildren($("said"), bareHeadline(`${text} …`));
}

/** Show in the headline why the server refused a question. Ignore any other error. */
function showRefusal(error) {
  if (isRefusal(error)) setChildren($("said"), h("div", {}, h("h1", {}, error.text), h("p", {}, error.hint)));
}

/** Show the state of the source in the top bar. If a live server stops answering, keep the view, and say how old it is. */
function showConnectionState() {
  const silentSeconds = Math.round((Date.now() - lastAnswerAt) / 1000);
  const isLost = about.live && !IS_IN_NOTEBOOK && silentSeconds >= 3;
  const indicator = $("state");
  indicator.className = classes("state", isLost || about.waits ? "lost" : !about.live && "saved");
  setChildren(indicator, h("i"), isLost ? `no answer for ${silentSeconds} s, trying again` : about.state);
  $("body").classList.toggle("old", isLost);
}

/* Tabs and loading */

/** Return the names of the views that have a tab. */
const tabNames = () => Object.keys(about.views).filter((name) => about.views[name] === true && VIEWS[name]?.title);

/** Draw the tabs, and list their digit keys in the help dialog. */
function drawTabs() {
  const names = tabNames();
  const nav = $("views");
  // A tab that is replaced loses the focus and a click in progress, so replace the tabs only when they change.
  const signature = JSON.stringify([names, viewName]);
  if (nav.dataset.shows === signature) return;
  nav.dataset.shows = signature;

  const focusedHash = nav.contains(document.activeElement) && document.activeElement.hash;
  const currentName = names.includes(viewName) ? viewName : VIEWS[viewName]?.parentTab;
  const tabs = names.map((name) => tabLink(name, name === currentName));
  setChildren(nav, tabs);
  tabs.find((tab) => tab.hash === focusedHash)?.focus();
  nav.parentNode.hidden = IS_IN_NOTEBOOK && names.length < 2 && names.includes(viewName);

  const digits = names.map((_, index) => h("kbd", {}, String(index + 1)));
  const titles = names.map((name) => VIEWS[name].title).join(", ");
  setChildren($("digits"), names.length > 1 && [h("td", {}, digits), h("td", {}, titles)]);
}

/** Show a view with the selection that it had. */
function goToTab(name) {
  location.hash = lastHashes.get(name) ?? name;
}

/** Create the tab of a view. */
function tabLink(name, isCurrent) {
  const onclick = (event) => {
    event.preventDefault();
    goToTab(name);
  };
  return h("a", { href: `#${name}`, onclick, "aria-current": isCurrent ? "page" : null }, VIEWS[name].title);
}

/** Return the name of the view that the URL names, or else of the first view. The URL may name a view that is still empty. */
function wantedViewName() {
  const [nameInUrl] = location.hash.slice(1).split("/");
  const knownNames = Object.keys(about.views).filter((name) => Object.hasOwn(VIEWS, name));
  if (knownNames.includes(nameInUrl)) return nameInUrl;
  return tabNames()[0] || knownNames[0] || "";
}

/** Switch to the view that the URL names, and load it. */
async function enterView() {
  const previousView = view;
  viewName = wantedViewName();
  if (location.hash.split("/")[0] === `#${viewName}`) lastHashes.set(viewName, location.hash);
  // The new view cannot be drawn before it has loaded.
  isRedrawPending = false;
  drawTabs();
  const availability = about.views[viewName];
  if (availability === true) view = VIEWS[viewName];
  else view = placeholderView(availability?.text ?? "There is nothing to show here.", availability?.command);
  if (view !== previousView) setChildren($("which"));
  if (!hasLoadFailed) $("stage").scrollTop = 0;
  hasLoadFailed = false;
  await loadView(true);
}

/** Let the view load its data, and draw it if there is news. If the server refuses, show the refusal in place of the view. */
async function loadView(isFirst) {
  // The user may switch to another view while this one waits for the server.
  const loadingView = view;
  try {
    const hasNews = (await loadingView.load(isFirst)) !== false;
    if (hasNews) loadedViews.add(loadingView);
    if (loadingView !== view || !hasNews) return;
    // The server reports each piece of news only once, so a redraw that has to wait must not be forgotten.
    isRedrawPending = true;
    if (isFirst) redraw();
    else redrawIfPending();
  } catch (error) {
    // `showConnectionState` reports a server that cannot be reached.
    if (error === null) return;
    rethrowBug(error);
    if (loadingView !== view) return;
    view = placeholderView(error.text, error.hint);
    loadedViews.add(view);
    hasLoadFailed = true;
    redraw();
  }
}

/** Ask the server again which views there are, and reload the view that is shown. */
async function poll() {
  const availabilityBefore = JSON.stringify(about.views[viewName]);
  try {
    about = await ask("about");
  } catch (error) {
    showRefusal(error);
    return;
  }
  drawTabs();
  // A new tab takes the user away only from a view that shows nothing.
  const shouldSwitch = about.views[viewName] !== true && wantedViewName() !== viewName;
  const hasAvailabilityChanged = JSON.stringify(about.views[viewName]) !== availabilityBefore;
  if (hasLoadFailed || shouldSwitch || hasAvailabilityChanged) await enterView();
  else await loadView(false);
}

/* The theme and the keyboard */

/** Take the theme from the URL, or else from the notebook, or else from the browser. */
function setInitialTheme() {
  const { dataset } = document.documentElement;
  const browserTheme = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  dataset.theme = new URLSearchParams(location.search).get("theme") || dataset.theme || browserTheme;
}

/** Switch between the light and the dark theme. */
function toggleTheme() {
  const { dataset } = document.documentElement;
  dataset.theme = dataset.theme === "dark" ? "light" : "dark";
}

const KEY_HELP = [
  { keys: ["↑", "↓"], effect: "previous or next moment" },
  { keys: ["Home", "End"], effect: "first or last moment" },
  { keys: ["←", "→"], effect: "node to the left or right" },
  { keys: ["Tab", "Enter"], effect: "choose a row, and see why it is there" },
  { keys: ["F"], effect: "go to the failure" },
  { keys: ["Esc"], effect: "in Nodes: all servers, then the present" },
  { keys: ["T"], effect: "light or dark" },
  { keys: ["?"], effect: "show this help" },
];

/** Create the dialog that lists the keys. `drawTabs` fills its first row. */
function createHelpDialog() {
  const rows = KEY_HELP.map(({ keys, effect }) => {
    const keyCaps = keys.map((key) => h("kbd", {}, key));
    return h("tr", {}, h("td", {}, keyCaps), h("td", {}, effect));
  });
  const closeForm = h("form", { method: "dialog" }, h("button", { class: "act" }, "Close"));
  return h("dialog", {}, closeForm, h("h3", {}, "Keys"), h("table", {}, h("tr", { id: "digits" }), rows), h("div", { id: "view-help" }));
}

const helpDialog = createHelpDialog();

/** Open the dialog, with the help of the current view below the keys. */
function showHelp() {
  const entries = Object.entries(VIEW_HELP[viewName] ?? {});
  const paragraphs = entries.map(([subject, sentences]) => h("p", {}, h("b", {}, `${subject}: `), sentences.join(" ")));
  setChildren($("view-help"), entries.length ? h("h3", {}, "This view") : null, paragraphs);
  helpDialog.showModal();
}

/** Do what a key means, and return whether it means anything. The view may take over the keys that move the selection. */
function handleKey(key) {
  if (/^[1-9]$/.test(key) && tabNames()[key - 1]) goToTab(tabNames()[key - 1]);
  else if (key === "?") showHelp();
  else if (key === "t") toggleTheme();
  else return loadedViews.has(view) && handleSelectionKey(key);
  return true;
}

/** Move the selection as a key says, and return whether the key means anything. */
function handleSelectionKey(key) {
  const columns = view.columns();
  const columnIndex = columns.indexOf(view.selectedColumn());
  const goToNearest = (index) => view.goToMoment(Math.max(0, Math.min(view.momentCount() - 1, index)));
  if (view.onKey?.(key)) return true;
  if (key === "ArrowDown") goToNearest(view.momentIndex() + 1);
  else if (key === "ArrowUp") goToNearest(view.momentIndex() - 1);
  else if (key === "Home") goToNearest(0);
  else if (key === "End") goToNearest(Infinity);
  else if (key === "ArrowRight" && columns.length) view.selectColumn(columns[(columnIndex + 1) % columns.length]);
  else if (key === "ArrowLeft" && columns.length) view.selectColumn(columns[(columnIndex + columns.length - 1) % columns.length]);
  else return false;
  return true;
}

/** Pass a key to `handleKey`, unless it is meant for the browser, the dialog or a form field. */
function onKeyDown(event) {
  const { tagName, type } = event.target;
  const isInField = tagName === "SELECT" || tagName === "TEXTAREA" || (tagName === "INPUT" && type !== "range");
  if (event.ctrlKey || event.metaKey || event.altKey || helpDialog.open || !view || isInField) return;
  const key = event.key.length === 1 ? event.key.toLowerCase() : event.key;
  if (handleKey(key)) event.preventDefault();
}

/* The start */

/** Connect the frame's buttons, the keyboard and the window to their handlers. */
function addListeners() {
  $("keys").onclick = showHelp;
  $("theme").onclick = toggleTheme;
  $("back").onclick = () => handleKey("ArrowUp");
  $("on").onclick = () => handleKey("ArrowDown");
  $("slider").oninput = (event) => loadedViews.has(view) && view.goToMoment(+event.target.value);
  document.addEventListener("keydown", onKeyDown);
  addEventListener("pointerdown", (event) => (pressedElement = event.button === 0 ? event.target : null));
  for (const type of ["pointerup", "pointercancel"]) addEventListener(type, endPress);
  // A menu that the press has opened keeps the release from the page. The next move of the pointer shows that no button is down.
  addEventListener("pointermove", (event) => pressedElement && !event.buttons && endPress());
  document.addEventListener("selectionchange", redrawIfPending);
  // A browser does not load a page again if the user adds a key to its address.
  addEventListener("hashchange", () => (keyInUrl() ? location.reload() : enterView()));
  addEventListener("resize", redraw);
}

/** Ask "about" once a second until the server answers, and return the answer. */
async function waitForServer() {
  for (;;) {
    try {
      return await ask("about");
    } catch (error) {
      showRefusal(error);
      await sleep(1000);
    }
  }
}

/** Keep the page up to date while its source is live. A notebook reports each change, and a server is polled. */
async function followLiveSource() {
  const nextNotebookChange = () => new Promise((resolve) => (onNotebookChange = resolve));
  let notebookChange = IS_IN_NOTEBOOK && nextNotebookChange();
  while (about.live) {
    if (IS_IN_NOTEBOOK) {
      await notebookChange;
      // Listen again before the poll, so that a change during the poll is not missed.
      notebookChange = nextNotebookChange();
    } else {
      await sleep(document.hidden ? 2000 : 500);
    }
    await poll();
  }
}

/** Start the page. */
async function main() {
  setInitialTheme();
  document.body.append(helpDialog);
  addListeners();
  about = await waitForServer();
  document.title = `bloompy: ${about.title}`;
  showConnectionState();
  setInterval(showConnectionState, 1000);
  await enterView();
  await followLiveSource();
}

main();
