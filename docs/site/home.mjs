// The home page: a headline and six cards, followed by most of the README.
const hero = {
  name: "viewstamp",
  text: "A replicated state machine on Paxos",
  tagline:
    "Your own state and a lock server, on three nodes that survive the loss of one. With jobs and keys, on Node, Bun and Deno.",
  image: { src: "/logo.svg", alt: "" },
  actions: [
    { theme: "brand", text: "Get started", link: "/docs/getting-started" },
    { theme: "alt", text: "Concepts", link: "/docs/concepts" },
    { theme: "alt", text: "Playground", link: "/playground/index.html", target: "_self" },
  ],
};

const features = [
  [
    "Your own state machine",
    "tutorials/own-machine",
    "Write commands as plain functions over tables. Get replication, a typed client and rolling upgrades.",
  ],
  ["Locks", "guides/locks", "The Web Locks API across processes, with fencing tokens, elections and semaphores."],
  [
    "Jobs and workflows",
    "guides/workflows",
    "Steps that survive a crash, sleep for days and wait for an approval. Retries, rate limits and cron.",
  ],
  ["Keys and commits", "guides/kv", "Write keys and add jobs in one transaction, and only while you hold the lock."],
  [
    "No server to install",
    "getting-started",
    "The node runs in your process. Three instances lose no acknowledged write when one dies.",
  ],
  [
    "Tests on their own clock",
    "guides/testing",
    "Run a month of schedules and retries in memory, on the code that runs in production.",
  ],
].map(([title, page, details]) => ({ title, details, link: `/docs/${page}` }));

/** Leaves out the parts of the README that the headline, the cards and the navigation replace. */
export function homePage(readme) {
  const sections = readme.replace(/^# .*\n+/, "").split(/^(?=## )/m);
  const body = sections.filter((section) => !/^## (Other services|Documentation)/.test(section)).join("");
  return `---\n${JSON.stringify({ layout: "home", hero, features })}\n---\n\n## A first look\n\n${body}`;
}
