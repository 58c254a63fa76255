/*
 * The buttons of the view Nodes that fetch some seconds of all servers' recordings as an incident. One opens the incident in the view Run,
 * and the other saves it as a file. `bloompy/inspection/ui/cluster/incident_export.py` answers.
 */

/** An incident begins and ends this many seconds around what the user selected. */
const INCIDENT_MARGIN_S = 5;

/** An incident is at most this many seconds long. */
const MAX_INCIDENT_S = 30;

/** The last export, as `{key, text, isDone}`, or null. The buttons with this `key` show the `text` below them. */
let lastExport = null;

/** Format a Unix time in ISO 8601, in whole seconds. */
const formatIsoTime = (time) => `${new Date(time * 1000).toISOString().slice(0, 19)}Z`;

/** Create the buttons for the incident around the times from `startTime` to `endTime`. Return null in a simulation. */
function incidentButtons(key, startTime, endTime) {
  if (!cluster.live) return null;
  const since = startTime - INCIDENT_MARGIN_S;
  const until = Math.min(endTime + INCIDENT_MARGIN_S, since + MAX_INCIDENT_S, cluster.now);
  // If a server of the cluster serves this page, the export would hold that server up. Show the command for it instead.
  if (about.views.incident !== true) {
    const times = `--since ${formatIsoTime(since)} --until ${formatIsoTime(until + 1)}`;
    return codeBlock(`bloompy incident save --connect ${about.title} ${times} incident.run`);
  }
  const isExporting = lastExport !== null && !lastExport.isDone;
  const exportButton = (text, action) =>
    button(`${text}:${key}`, text, () => runExport(key, action, { since, until }), { disabled: isExporting });
  return [
    h("div", { class: "acts incident" }, exportButton("Open as a run", openIncident), exportButton("Save", saveIncident)),
    lastExport?.key === key && lastExport.text ? h("p", { class: "none", role: "status" }, lastExport.text) : null,
  ];
}

/** Call `openIncident` or `saveIncident` for a period. Show its progress and its result below the buttons with this key. */
async function runExport(key, action, period) {
  lastExport = { key, isDone: false, text: "Asking the servers …" };
  redraw();
  try {
    lastExport = { key, isDone: true, text: await action(period) };
  } catch (error) {
    lastExport = { key, isDone: true, text: isRefusal(error) ? withoutErrorCode(error.text) : "The page's server does not answer." };
    rethrowBug(error);
  }
  if (view === VIEWS.nodes) redraw();
}

/** Open a period in the view Run. Return "", since there is nothing to report. */
async function openIncident(period) {
  await askQuietly("incident/open", period);
  // The view Run has something to show only now.
  about = await ask("about");
  location.hash = "run";
  return "";
}

/** Let the browser save a period as a file. Return a sentence that names the file, and the servers that it lacks. */
async function saveIncident(period) {
  const { name, data, missing } = await askQuietly("incident/file", period);
  const content = Uint8Array.from(atob(data), (character) => character.charCodeAt(0));
  saveBlob(name, new Blob([content]));
  if (!missing.length) return `Saved as ${name}.`;
  const command = `bloompy incident save ${name} DIRECTORY ${name}`;
  return `Saved as ${name}. It has no recording of ${printable(missing.join(", "))}. To add one: ${command}`;
}

/** Create the section with the buttons for the shown moment. Return null if a story is selected, which has its own buttons. */
function incidentSection() {
  if (!cluster.live || selection.itemKey?.startsWith("story:")) return null;
  if (showsPresent() && about.views.incident !== true) return null;
  const time = showsPresent() ? cluster.now - INCIDENT_MARGIN_S : middleOf(selection.moment);
  const duration = `${2 * INCIDENT_MARGIN_S} s`;
  const title = showsPresent() ? `The last ${duration}` : `${duration} around ${formatClock(time)}`;
  return titledSection(title, "every tick and message", incidentButtons("moment", time, time));
}
