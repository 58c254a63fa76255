/* The headline of the view Nodes. It names the worst problem of the cluster at the shown time, or says that all is well. */

/** Join some names as "a, b and c". Of more than three, list two and count the rest. */
const listNames = (names) => joinWithAnd(names.length > 3 ? [...names.slice(0, 2), `${names.length - 2} more`] : names);

/** List the names of some servers, in order. */
const listServers = (servers) => listNames(servers.map((server) => printable(server.name)).sort(compareNames));

/** Name one or two servers, and count any larger number. */
const nameOrCount = (servers) => (servers.length > 2 ? `${servers.length} servers` : listServers(servers));

/** Format the time from `since` until the shown time. In a running cluster, round it to whole seconds. */
function formatElapsed(since) {
  const seconds = shownTime() - since;
  return formatDuration(cluster.live ? Math.max(1, Math.round(seconds)) : seconds);
}

/** Return "counts datanode3 as gone since 12:00:05", for a server that another one counts as gone. */
const countsAsGoneText = ({ name, gone }) => `counts ${printable(name)} as gone${gone.since ? ` since ${formatClock(gone.since)}` : ""}`;

/** Return the same text as a whole sentence, with the other server as its subject, and without a full stop. */
const goneSentence = (server) => `${printable(server.gone.server)} ${countsAsGoneText(server)}`;

/** Describe a gap in a recording, without a subject: "was not recorded from 12:00:01 to 12:00:03: too busy". */
function recordingGapText({ since, until, why }) {
  const reason = why ? `: ${why}` : "";
  if (until && until < Infinity) return `was not recorded from ${formatClock(since)} to ${formatClock(until)}${reason}`;
  return `is not recorded since ${formatClock(since)}${reason}`;
}

/** Create the headline, the sentences below it, and the figures beside it. */
function nodesHeadline() {
  if (!cluster) return bareHeadline("Asking the nodes …");
  if (!cluster.nodes.size) return nobodyAnswersHeadline();
  const health = assessHealth();
  return [
    h("div", { class: "verdict" }, h("h1", {}, headingText(health)), h("p", {}, detailText(health))),
    h("div", { class: "aside" }, headlineFigures(health)),
  ];
}

/** Say that the addresses which the user named do not answer. */
function silentText() {
  const addresses = cluster.silent.map(({ address }) => address);
  return `${listNames(addresses) || "The node"} ${addresses.length > 1 ? "do" : "does"} not answer`;
}

/** Create the headline for a cluster of which no server has answered yet. */
function nobodyAnswersHeadline() {
  const reasons = new Set(cluster.silent.map(({ why }) => why).filter(Boolean));
  return h("div", {}, h("h1", {}, alarming(silentText())), h("p", {}, [...reasons].join("; "), " It appears here as soon as it answers."));
}

/** Collect all that the headline may report about the shown time. */
function assessHealth() {
  const time = shownTime();
  const servers = allServers();
  const isOngoing = ({ at, open, until }) => at <= time && (open || time < until);
  const leaderlessGroups = serverGroups().filter((group) => group.elects && !group.servers.some((server) => leaderTermOf(server)));
  const hasNoSamplesYet = (server) => server.firstMoment > shownMoment() && !outageOf(server);
  // The page knows some problems only of the present.
  const presentOnly = (problems) => (showsPresent() ? problems : []);
  const mayHaveLeader = (group) => !showsPresent() && group.servers.some(hasNoSamplesYet);
  const downServers = servers.filter((server) => outageOf(server));
  return {
    servers,
    leaders: servers.filter((server) => leaderTermOf(server)),
    leaderlessGroups: leaderlessGroups.filter((group) => !mayHaveLeader(group)),
    /** The servers that are down or do not answer. */
    downServers,
    /** The slowest recent request, or undefined. */
    slowestRequest: slowestRecentRequest(servers),
    /** The first problem that a program reports by its `__stories__`, or undefined. */
    alert: stories.flatMap((story) => story.spells || []).find(isOngoing),
    /** The story about a leader that keeps changing, or undefined. */
    electionStorm: stories.find((story) => story.mark === "elections" && isOngoing(story)),
    /** The servers that answer, but whose health check fails. */
    unhealthyServers: presentOnly(servers.filter((server) => server.healthy === false && !outageOf(server))),
    /** The servers that answer this page, although another server counts them as gone. */
    cutOffServers: presentOnly(servers.filter((server) => server.gone && !outageOf(server))),
    silentAddresses: presentOnly(cluster.silent),
    missingServers: presentOnly(cluster.missing),
    /** Whether nobody polled the servers at this time. */
    isUnseen: Boolean(periodAt(cluster.unseen, time)),
    /** Whether the only problem may be a group without a leader, although the leader may be a server whose samples begin later. */
    isLeaderUnknown: !downServers.length && leaderlessGroups.some(mayHaveLeader),
  };
}

/** Return the heading, which names the worst problem. */
function headingText(health) {
  const { leaderlessGroups, downServers, alert, electionStorm, unhealthyServers, cutOffServers, missingServers } = health;
  if (health.isUnseen) return "Nobody looked at this time";
  if (health.isLeaderUnknown) return "Not every server remembers this time";
  if (leaderlessGroups.length) {
    const groupNames = listNames(leaderlessGroups.map((group) => group.name));
    return [alarming("✕ Nobody leads"), ` the ${groupNames}`, electionStorm ? ": the leader keeps changing" : ""];
  }
  if (downServers.length) return [outageHeading(downServers), alert ? `: ${alert.title}` : ""];
  if (alert) return alarming(alert.title);
  if (electionStorm) return alarming(electionStorm.title);
  if (unhealthyServers.length) return alarming(`${nameOrCount(unhealthyServers)} cannot serve`);
  if (cutOffServers.length) return alarming(goneSentence(cutOffServers[0]));
  if (health.silentAddresses.length) return alarming(silentText());
  if (isSlow(health.slowestRequest)) {
    return missingServers.length ? alarming("Some requests are slow") : ["All servers are up, ", alarming("some requests are slow")];
  }
  return missingServers.length ? `All is well, without ${counted(missingServers.length, "server")}` : "All is well";
}

/** Return the heading for servers that have an outage. Call them down only if the process of each is known to have ended. */
function outageHeading(downServers) {
  const areAllDown = downServers.every(downPeriod);
  const subject = `✕ ${nameOrCount(downServers)}`;
  if (downServers.length > 1) return alarming(`${subject} ${areAllDown ? "are down" : "do not answer"}`);
  return [alarming(`${subject} ${areAllDown ? "is down" : "has not answered"}`), ` for ${formatElapsed(outageOf(downServers[0]).since)}`];
}

/** Return the sentences below the heading: the problems, the leader, the versions, and the last problem if there is none now. */
function detailText(health) {
  if (health.isUnseen || health.isLeaderUnknown) return "A server remembers its last three minutes, and nothing from before it started.";
  const { downServers, leaders } = health;
  // If a single server is down, say who counts it as gone. If that is the leader, say so in the sentence about the leader.
  const goneServer = showsPresent() && downServers.length === 1 && downServers[0].gone ? downServers[0] : null;
  const isGoneForLeader = goneServer !== null && leaders.length === 1 && leaders[0].name === goneServer.gone.server;
  const problems = problemSentences(health, isGoneForLeader ? null : goneServer);
  const sentences = [problems, leaderSentence(health, isGoneForLeader ? goneServer : null), mixedVersionsSentence(health.servers)];
  if (!problems.length && !downServers.length) {
    const lastProblem = stories.find((story) => story.wrong && !story.open && (story.until ?? story.at) <= shownTime());
    if (lastProblem) sentences.push(`${formatElapsed(lastProblem.at)} ago: ${lastProblem.title}.`);
  }
  return sentences;
}

/** Return a list of sentences about the problems, which is empty if there are none. `goneServer` gets a sentence, unless it is null. */
function problemSentences(health, goneServer) {
  const { downServers, electionStorm, slowestRequest } = health;
  const sentences = [];
  // Otherwise the heading has said all about the one server that is down.
  if (downServers.length > 1 || health.leaderlessGroups.length) {
    for (const server of downServers.slice(0, 3)) {
      const state = downPeriod(server) ? "is down" : "has not answered";
      sentences.push([strong(printable(server.name)), ` ${state} for ${formatElapsed(outageOf(server).since)}. `]);
    }
  }
  if (goneServer) sentences.push(`${goneSentence(goneServer)}. `);
  // A server that has not answered since it was counted as gone may be about to count as down here, too.
  const stillAnswering = health.cutOffServers.filter((server) => server.until * cluster.moment_s > server.gone.since);
  if (stillAnswering.length) {
    sentences.push([strong(listServers(stillAnswering)), ` still ${stillAnswering.length > 1 ? "answer" : "answers"} this page. `]);
  }
  for (const { address, why } of health.silentAddresses) {
    // Add a full stop if the reason has none.
    if (why) sentences.push([strong(address), `: ${why.replace(/[^.?]$/, "$&.")} `]);
  }
  for (const { name, down_s } of health.missingServers.slice(0, 2))
    sentences.push(`${printable(name)} is down for ${formatDuration(down_s)}. `);
  sentences.push(...unhealthySentences(health.unhealthyServers));
  if (electionStorm) sentences.push(`${printable(electionStorm.text)} `);
  if (isSlow(slowestRequest)) sentences.push(slowRequestSentence(slowestRequest));
  return sentences;
}

/** Quote why servers cannot serve, for at most two reasons. Servers with the same reason share a sentence. */
function unhealthySentences(servers) {
  const reasons = [...new Set(servers.map((server) => server.why))];
  return reasons.slice(0, 2).map((why) => [strong(listServers(servers.filter((server) => server.why === why))), `: ${printable(why)}. `]);
}

/** Name a slow request. Give the cause if the page has loaded the request's path, and otherwise a link to that path. */
function slowRequestSentence(request) {
  const start = [strong(clip(printable(request.text), 60)), ` took ${formatLatency(request.took_s)}`];
  const loaded = loadedPathOf(request);
  const cause = loaded && (loaded.usual || loaded.path).cause.emphasis;
  if (cause) return [start, `: ${printable(cause)}. `];
  if (canShowPaths()) return [start, ". ", h("a", { href: requestLink(request), "data-key": "slow" }, "See why"), ". "];
  return [start, ". "];
}

/** Name the leaders, or else say which servers are up. `goneServer` is a server that the one leader counts as gone, or null. */
function leaderSentence({ servers, leaders, downServers, leaderlessGroups, cutOffServers }, goneServer) {
  if (leaders.length > 1) return [strong(listServers(leaders)), " lead. "];
  if (leaders.length) return [strong(listServers(leaders)), goneServer ? ` leads, and ${countsAsGoneText(goneServer)}. ` : " leads. "];
  if (downServers.length) return downServers.length < servers.length && !leaderlessGroups.length ? "The others are up. " : "";
  if (cutOffServers.length) return "";
  if (servers.length > 2) return `All ${servers.length} servers are up. `;
  if (servers.length === 2) return "Both servers are up. ";
  return [strong(listServers(servers)), " is up. "];
}

/** Say which servers run which version of bloompy now. Return null if all run the same, or if the view shows the past. */
function mixedVersionsSentence(servers) {
  const running = servers.filter((server) => server.version && !outageOf(server));
  const versions = [...new Set(running.map((server) => server.version))].sort(compareNames);
  if (versions.length < 2 || !showsPresent()) return null;
  const describe = (version) => `${printable(version)} at ${listServers(running.filter((server) => server.version === version))}`;
  return `Versions are mixed: ${versions.map(describe).join("; ")}. `;
}

/** Create the figures beside the headline: the servers that are up, and either the requests or the messages and ticks. */
function headlineFigures({ servers, downServers, slowestRequest }) {
  const totalRate = (field, windowSeconds) =>
    formatRate(sum(servers.map((server) => ratePerSecond(server, field, shownMoment(), windowSeconds))));
  const upText = downServers.length ? `${servers.length - downServers.length} of ${servers.length}` : String(servers.length);
  const serverFigure = figure("servers", upText, downServers.length > 0);
  if (!hasRequests()) return [serverFigure, figure("messages a second", totalRate("frames")), figure("ticks a second", totalRate("ticks"))];
  return [
    serverFigure,
    figure("requests a second", totalRate("requests", 5)),
    figure(`slowest of ${RECENT_S} s`, slowestRequest ? formatLatency(slowestRequest.took_s) : "none", isSlow(slowestRequest)),
  ];
}
