/*
 * The Node.js side of `headless.py`. It reads a list of requests as JSON, and prints a list of `HeadlessRun`.
 *
 * Usage: node headless.js SITE
 */

import { readFile } from "node:fs/promises";
import { text } from "node:stream/consumers";
import { pathToFileURL } from "node:url";

/** Run all requests, and print their results. */
async function main() {
  const site = process.argv[2];
  const requests = JSON.parse(await text(process.stdin));
  const { startInterpreter } = await import(pathToFileURL(`${site}/interpreter.js`));
  let printed = "";
  const interpreter = await startInterpreter({
    folder: `${site}/python/`,
    readBytes: readFile,
    onPrint: (line) => (printed += `${line}\n`),
    onProgress: () => {},
  });
  const runs = requests.map((request) => {
    printed = "";
    const result = interpreter.run(request);
    const story = result.has_page ? interpreter.answer({ place: "run/story" }).body : null;
    return { result, story, printed };
  });
  console.log(JSON.stringify(runs));
}

main().catch((error) => {
  // Node.js would print the whole minified source of Pyodide with an uncaught error.
  console.error(error.message);
  process.exit(1);
});
