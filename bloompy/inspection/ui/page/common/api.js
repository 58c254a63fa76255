/*
 * Gets answers for the views. They call `ask`, which works in three settings:
 *
 * - A served page fetches each answer from its server (`bloompy/inspection/ui/request_routing.py`).
 * - A page in a notebook sends its questions to the cell around it (`bloompy/inspection/notebook/widget.js`), which asks the kernel.
 * - A saved page has its answers in its own file.
 *
 * `ask` can throw two values that are not an `Error`. A refusal, `{text, hint}`, says why the server has no answer. `null` says that the
 * server cannot be reached. So a handler that catches a real `Error` has met a bug of the page, and throws it again.
 */

/** The answers of a saved page, by question. It is null in any other page. */
const SAVED_ANSWERS = JSON.parse($("saved").textContent);

const IS_IN_NOTEBOOK = Boolean(document.documentElement.dataset.inside);

/** When the server last answered, in ms. */
let lastAnswerAt = Date.now();

/** The function to call when the notebook reports that the run has changed. */
let onNotebookChange = () => {};

/** Return a promise that resolves after `ms` milliseconds. */
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** Return whether a value that `ask` threw is a refusal. */
const isRefusal = (error) => Boolean(error?.text);

/** Throw a caught value again if it is a real `Error`, and not a refusal or null. */
function rethrowBug(error) {
  if (error instanceof Error) throw error;
}

/** Return the access key in the page's address, or undefined. */
const keyInUrl = () => /^#key=([\w-]+)$/.exec(location.hash)?.[1];

/**
 * Return the HTTP headers that authorize this page, or no headers if it has no key.
 *
 * The link that `bloompy ui` prints has a key behind "#", where no log, referrer or other server sees it. The page exchanges that
 * key for one that it keeps (`bloompy/inspection/ui/authentication.py`).
 */
async function authorizationHeaders() {
  const bearer = (key) => ({ Authorization: `Bearer ${key}` });
  const linkKey = keyInUrl();
  try {
    if (linkKey) {
      history.replaceState(null, "", location.pathname + location.search);
      const response = await fetch("/api/key", { headers: bearer(linkKey) });
      // Links and other tabs with this address need the key, too.
      if (response.ok) localStorage.setItem("key", await response.json());
    }
    return localStorage.getItem("key") ? bearer(localStorage.getItem("key")) : {};
  } catch {
    return {};
  }
}

const AUTHORIZATION = SAVED_ANSWERS || IS_IN_NOTEBOOK ? {} : authorizationHeaders();

/** Send a request over HTTP, as a POST if it has an `order`. Return `{ok, body}`, or null if the server cannot be reached. */
async function sendToServer(path, order) {
  try {
    const headers = await AUTHORIZATION;
    let options = { headers };
    if (order !== undefined) {
      options = { method: "POST", headers: { ...headers, "Content-Type": "application/json" }, body: JSON.stringify(order) };
    }
    const response = await fetch(`/api/${path}`, options);
    return { ok: response.ok, body: await bodyOf(response) };
  } catch {
    return null;
  }
}

/** Return the JSON of a response. A server that denies access says why in plain text, which becomes the `error`. */
async function bodyOf(response) {
  const isDenial = [401, 403].includes(response.status) && response.headers.get("Content-Type")?.startsWith("text/plain");
  return isDenial ? { error: await response.text() } : response.json();
}

/** Let the browser save a Blob as a file. Its type tells the browser never to display it, since it would have the page's origin. */
function saveBlob(name, blob) {
  const link = h("a", { download: name, href: URL.createObjectURL(blob.slice(0, blob.size, "application/octet-stream")) });
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60000);
}

/** Return the content of a file of the cluster as a Blob. Throw a refusal, also if only a part of the file arrives. */
async function fetchFile(params) {
  try {
    const response = await fetch(`/api/download?${new URLSearchParams(params)}`, { method: "POST", headers: await AUTHORIZATION });
    if (response.ok) return await response.blob();
    throw { text: (await bodyOf(response)).error };
  } catch (error) {
    throw isRefusal(error) ? error : { text: "The download broke off, so nothing was saved." };
  }
}

/** Listen to the notebook's cell. Return a function like `sendToServer` that sends its requests through that cell. */
function connectToNotebook() {
  const resolversById = new Map();
  let lastId = 0;
  addEventListener("message", ({ source, data }) => {
    if (source !== parent) return;
    if (data.theme) document.documentElement.dataset.theme = data.theme;
    if (data.changed) onNotebookChange();
    resolversById.get(data.id)?.(data);
    resolversById.delete(data.id);
  });
  return (path, order) =>
    new Promise((resolve) => {
      lastId++;
      resolversById.set(lastId, resolve);
      parent.postMessage({ id: lastId, place: path, order }, "*");
    });
}

const sendRequest = IS_IN_NOTEBOOK ? connectToNotebook() : sendToServer;

/**
 * Return the answer to a question, as in `await ask("run/story", { focus: 12 })`. Throw a refusal or null if there is no answer.
 *
 * params: the query. Values that are null or undefined are left out.
 * order: the arguments of a question that changes the run. They are sent as the body of a POST.
 * onProgress: gets a text such as "replaying tick 300 of 2,000" while a slow answer is pending. By default the headline shows the text.
 */
async function ask(question, params = {}, { order, onProgress = showProgress } = {}) {
  const query = new URLSearchParams(Object.entries(params).filter(([, value]) => isPresent(value))).toString();
  const path = query ? `${question}?${query}` : question;
  if (SAVED_ANSWERS) {
    if (path in SAVED_ANSWERS) return SAVED_ANSWERS[path];
    throw { text: "The saved page does not include this.", hint: SAVED_ANSWERS.live };
  }
  let response = await sendRequest(path, order);
  for (;;) {
    if (!response) throw null;
    lastAnswerAt = Date.now();
    const { ok, body } = response;
    if (!ok) throw { text: body.error, hint: body.hint };
    if (!body?.busy) return body;
    onProgress(body.busy);
    await sleep(250);
    // The server has the order already, and must not get it twice.
    response = await sendRequest(path);
  }
}

/** Ask a question like `ask`, but do not show the progress of a slow answer. */
const askQuietly = (question, params) => ask(question, params, { onProgress: () => {} });

/** Ask a node why the row with this key is there. Return its derivation, or only `{hint}` if the node refuses. */
async function askDerivation(node, collection, key, params) {
  try {
    return await ask("nodes/why", { node, collection, key: JSON.stringify(key), ...params });
  } catch (error) {
    if (error instanceof Error || error === null) throw error;
    return { hint: error.hint };
  }
}

/** Return the link to the path of a `SlowRequest`. The view Request sends the link's parameters to the server. */
function requestLink({ node, at, took_s, step, answered, key }) {
  return `#request/${new URLSearchParams({ node, at, took_s, step, answered, key: key ?? "" })}`;
}

/** The requests whose paths the view Request has loaded, by their links. The view Nodes shows what they say, too. */
const LOADED_REQUESTS = new Map();
