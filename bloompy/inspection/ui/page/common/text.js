/* Formats numbers, times, names and rows as text. All views use these functions. */

/** Return the sum of a list of numbers. */
const sum = (numbers) => numbers.reduce((total, number) => total + number, 0);

/** Compare two names for sorting, so that "node2" comes before "node10". */
const compareNames = new Intl.Collator("en", { numeric: true }).compare;

/** Write out the characters that are invisible or that reverse the text around them, as in "\u{7}". Use it for names from users. */
const printable = (text) => text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (character) => `\\u{${character.codePointAt(0).toString(16)}}`);

/** Shorten a text to `length` characters. A shortened text ends with "…". */
const clip = (text, length) => (text.length > length ? text.slice(0, Math.max(length - 1, 0)) + "…" : text);

/** Shorten a text to `length` characters, and keep its end. A shortened text begins with "…". */
const clipStart = (text, length) => (text.length > length ? `…${text.slice(1 - length)}` : text);

/** Round each number in a text that has seven or more decimals, so that 0.30000000000000004 becomes 0.3. */
const roundNumbers = (text) => text.replace(/\d+\.\d{7,}/g, (number) => String(+(+number).toPrecision(number.indexOf(".") + 6)));

/** Return the name of a collection without its modules: "log.p2a" becomes "p2a". */
const withoutModule = (name) => name.replace(/^(\w+\.)+(?=\w)/, "");

/** Remove a leading code such as "[BLM301]" from the text of an error. */
const withoutErrorCode = (text) => text.replace(/^\[\w+\] /, "");

/** Format a number with commas between the thousands. */
const formatNumber = (number) => number.toLocaleString("en");

/** Return a number with its noun, such as "1 row" or "1,200 rows". */
const counted = (number, noun) => `${formatNumber(number)} ${number === 1 ? noun : `${noun}s`}`;

/** Join some texts as "a, b and c". */
const joinWithAnd = (texts) => (texts.length < 2 ? texts.join("") : `${texts.slice(0, -1).join(", ")} and ${texts.at(-1)}`);

/** A time of more than this many seconds is a Unix time. A smaller time counts from the start of a simulation or an incident. */
const UNIX_TIME_THRESHOLD = 1e8;

/** Whether the page shows the run of a model without a clock. All times are then the numbers of steps, and 0 is the start. */
let timesAreSteps = false;

/** Format a point in time: as a step, as the time of day if it is a Unix time, and otherwise as seconds. */
function formatTime(time) {
  if (timesAreSteps) return time === 0 ? "start" : `step ${time}`;
  if (time > UNIX_TIME_THRESHOLD) return new Date(time * 1000).toLocaleTimeString("en-GB");
  return `${Math.abs(time) < 0.1 ? +time.toPrecision(3) : +time.toFixed(3)} s`;
}

/** Format how long ago something happened, such as "40 ms ago". */
function formatAgo(seconds) {
  if (seconds < 0.0005) return "now";
  if (seconds < 1) return `${Math.round(seconds * 1000)} ms ago`;
  return `${seconds < 10 ? `${seconds.toFixed(1)} s` : formatDuration(seconds)} ago`;
}

/** Format a duration in seconds, minutes, hours or days. */
function formatDuration(seconds) {
  if (seconds < 10) return `${+seconds.toFixed(1)} s`;
  if (seconds < 120) return `${Math.round(seconds)} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  if (seconds < 172800) return `${Math.round(seconds / 3600)} h`;
  return `${Math.round(seconds / 86400)} days`;
}

/** Format the duration of a request. Below one second, use milliseconds. */
function formatLatency(seconds) {
  if (seconds < 0.00995) return `${(seconds * 1000).toFixed(1)} ms`;
  if (seconds < 0.9995) return `${Math.round(seconds * 1000)} ms`;
  return formatDuration(seconds);
}

const BYTE_UNITS = ["B", "KB", "MB", "GB", "TB", "PB"];

/** Format a size in bytes, such as "1.5 MB". */
function formatBytes(bytes) {
  let amount = bytes;
  let unit = 0;
  while (amount >= 1024 && unit < BYTE_UNITS.length - 1) {
    amount /= 1024;
    unit++;
  }
  return `${amount < 10 && unit ? +amount.toFixed(1) : Math.round(amount)} ${BYTE_UNITS[unit]}`;
}

/**
 * Format a row as "vote(term=2, voter=b)", as `row_format.py` does. Without fitting `columns`, the values get no names.
 * If the first value is the address `receiver`, leave it out, since an arrow shows it.
 */
function rowText(collection, row, columns = [], receiver = undefined) {
  const name = withoutModule(collection);
  const first = row[0] === receiver ? 1 : 0;
  const hasNames = columns.length === row.length && columns.slice(first).join() !== name;
  const cells = row.map((value, i) => (hasNames ? `${columns[i]}=${value}` : value));
  return roundNumbers(`${name}(${cells.slice(first).join(", ")})`);
}

/** Format a row that has replaced `oldRow`, as "progress(peer=b, index: 1 → 2)" or "role: CANDIDATE → LEADER". */
function replacementText(collection, oldRow, row, { columns, key }) {
  const name = withoutModule(collection);
  if (columns.length === 1) return roundNumbers(`${name}: ${oldRow[0]} → ${row[0]}`);
  const keyCells = key.map((i) => `${columns[i]}=${row[i]}`);
  const differences = columns.flatMap((column, i) => (oldRow[i] === row[i] ? [] : [`${column}: ${oldRow[i]} → ${row[i]}`]));
  return roundNumbers(`${name}(${[...keyCells, ...differences].join(", ")})`);
}
