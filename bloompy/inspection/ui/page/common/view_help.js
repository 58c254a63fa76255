/* What the help dialog says about the marks and sentences of a view, beyond the view's legend. */

/** For each view by name: its subjects, and the sentences about each. */
const VIEW_HELP = {
  run: {
    "In an incident": [
      "A dotted line is a client, or a node without a recording of that time. Its messages are known from the others.",
      "If an arrow is dashed, nobody knows how long the message took. If it leads to a dotted line, it may not have arrived.",
      "A red ✕ on an arrow means that the receiver was down, or that a later message overtook this one.",
      "A red ✕ on a line is where the server stopped, or gave its last sign of life.",
      "The times of different servers may be off by about half of their quickest round trip.",
    ],
  },
  nodes: {
    "✕ ‖ ○": ["The server's process ended; it stopped answering; it is back."],
    Dots: ["A server reports up to 12 requests of each half second, and the slowest that it timed. A client may have waited longer."],
    Figures: ["They show how busy each server is, its memory, its data, and its slowest request of the last 10 seconds."],
    Arcs: ["They show who sends messages to whom. Those of the selected server are blue, with messages a second."],
    "Shared columns": [
      "Many servers of one kind share a column, which shows their average. Click it to open it.",
      "Servers that lead, are down, are slow or are selected have their own.",
    ],
    "Went down": [
      "Nobody listens at the address, or a new process has taken its place.",
      "The story counts chunks only if the NameNode gave up no other DataNode meanwhile.",
    ],
    "Does not answer": ["The server has been silent for two seconds. With more than 25 servers, the page may notice five seconds later."],
    "Stood still": ["The server found that it did not run for a second or more. It may also have computed, or written to its disk."],
    "Is back": ["A new process has the same store or data directory. It keeps the column, even at another port."],
    "The leader keeps changing": ["There were five elections within five minutes. This stays until there was none for two minutes."],
    "Servers that are down": [
      "A replica or NameNode keeps its column until you remove it from the members.",
      "A DataNode keeps it until you decommission it, or the NameNode restarts. A TaskTracker keeps it for ten minutes.",
      "A server that you named with --connect always stays. Any other stays while a server knows it or sends to it, and ten minutes more.",
    ],
    Names: [
      "Without --name, a name has the host, the kind, and the port or some digits of the server's identity.",
      "The page also uses that name if the server went down before the page asked it. It adds addresses to equal names.",
    ],
    "Count new rows": [
      "A server counts only from the first time that a page, bloompy top or /metrics asks, so earlier rows are missing.",
      "A program with more than 100 rules counts only after this click, which holds the server up for a moment.",
      "On a busy machine, a leader may lose its leadership by that.",
    ],
    Versions: ["Each server's panel shows its version."],
  },
  request: {
    "The time": [
      "It runs from the request's first arrival at any server until the answer left. The parts add up to it.",
      "If a rule needs several rows, such as votes, the request waited for the last one. That path is blue.",
    ],
    "Rules, disk, garbage collection": [
      "The server ran ticks, also for other requests; waited for fsync; collected garbage for more than 2 ms.",
      "A server that is stopped during an fsync looks as if it waited for its disk.",
    ],
    "No processor": ["The server had work or overdue timers, but used no processor time. A function that blocks in a tick looks the same."],
    "Work between ticks": ["The server's thread read and sent messages, or ran other code."],
    "Waiting for a server": ["This is all the time spent there. The largest line shows its own parts."],
    "Network, or not read yet": ["The receiver had not read the message. An idle server that is stopped for a moment looks the same."],
    "The timer, the next tick": ["A rule needed a timer's row, or a row that <+ left for the next tick."],
    "Until the client asked again": ["The answer rests on a later try."],
    "Nobody led": ["No server took itself for the leader. If a recording is missing, the page says: no known leader."],
    "An unknown reason": ["The derivation does not tell, as when a rule compares with self.now."],
    "What counts": [
      "The page reads from 3 s before the request until 1 s after it, at the servers that still answer.",
      "The link to this view works while they keep these recordings.",
    ],
    Usual: ["This is the median of the other requests of the kind in those seconds. Its parts are the mean of the three nearest to it."],
  },
  files: {
    Rows: ["Under-replicated files come first. Select one to see its chunks, and why. With more than 2,000 files, you see directories."],
    Download: ["The browser fetches the whole file before it saves it, so use bloompy fs get for a very large one."],
    Sizes: ["They do not count replicas. With more than 10,000 files, those of directories take some seconds to follow changes."],
    "A dashed frame": ["The DataNode is being decommissioned. The page says when you can stop it."],
    "A silent DataNode": ["The page names it at once. The NameNode counts its replicas for another 15 seconds, since it may only be slow."],
    "The slider": ["It goes back to the start of a simulation, or to the moment when you opened the page."],
  },
  jobs: {
    Bars: ["Each is an attempt: one run of a task. The JobTracker forgets a job's attempts and input ten minutes after its end."],
    Arrows: ["Each leads from a slow attempt to its speculative attempt. Select that to see how far the slow one was."],
    "Time without speculation": [
      "The estimate assumes that each overtaken attempt goes on at its rate. It is less exact if attempts hang or TaskTrackers die.",
    ],
    Flows: ["The steps are at the top, each with the collections that it fills. Select a step to see its attempts."],
  },
};
