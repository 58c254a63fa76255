/* ---- names for addresses that have no other */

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
