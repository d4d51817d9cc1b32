/**
 * Five replicas and three clients that take turns with one lock. Each holder writes to a ledger that checks fencing
 * tokens.
 * @module
 */
import { memoryStorage, type Replica, type Storage, startReplica } from "viewstamp";
import { connectLocks, fence, locks } from "viewstamp/locks";
import { Network } from "./network.ts";
import type { Action, ClusterState, LogEntry, NodeState, View, Write } from "./protocol.ts";

const IDS = ["a", "b", "c", "d", "e"];
const CLIENTS = ["ann", "bob", "cy"];
const cluster = Object.fromEntries(IDS.map((id) => [id, `memory://${id}`]));

/** Slower than the defaults, so that a visitor can follow. */
const SUSPECT_MS = 1500;
const SESSION_TTL_MS = 6000;
const HOLD_MS = 1000;
const SHOWN = { entries: 8, views: 5, writes: 5 };

const network = new Network();
const guard = fence();
const tokens = new Map<string, number>();
let views: View[] = [];
let writes: Write[] = [];
let pausesNextHolder = false;

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

class Node {
  readonly id: string;
  readonly #storage: Storage = memoryStorage();
  #replica: Replica | undefined;
  #log: readonly LogEntry[] = [];
  #seen: Pick<NodeState, "role" | "isActive" | "vid" | "commit"> = { role: "none", isActive: false, vid: 0, commit: 0 };
  #crash: () => void = () => {};

  constructor(id: string) {
    this.id = id;
    const write = this.#storage.write.bind(this.#storage);
    this.#storage.write = (records, done) => {
      for (const record of records) {
        if (record.kind === "base") this.#log = [];
        if (record.kind === "truncate") this.#log = this.#log.filter(({ seqno }) => seqno <= record.seqno);
        if (record.kind !== "append") continue;
        const added = record.entries.map(({ vid, seqno, kind }) => ({ vid, seqno, kind }));
        this.#log = [...this.#log, ...added].slice(-SHOWN.entries);
      }
      write(records, done);
    };
  }

  async start(): Promise<void> {
    if (this.#replica !== undefined) return;
    const { transport, crash } = network.crashable(this.id);
    this.#crash = crash;
    this.#replica = await startReplica({
      id: this.id,
      cluster,
      machine: locks,
      storage: this.#storage,
      transport,
      suspectMs: SUSPECT_MS,
      observer: (event) => {
        if (event.event !== "view" || event.view.vid <= (views[0]?.vid ?? 0)) return;
        const { vid, primary, members } = event.view;
        views = [{ vid, primary, members: members.map(({ id }) => id) }, ...views].slice(0, SHOWN.views);
      },
    });
  }

  /** The connections break first, so the replica cannot hand over as it stops. Its storage stays. */
  async kill(): Promise<void> {
    const replica = this.#replica;
    this.#replica = undefined;
    network.paused.delete(this.id);
    this.#crash();
    await replica?.stop();
  }

  async state(): Promise<NodeState> {
    const { id } = this;
    const condition = this.#replica === undefined ? "killed" : network.paused.has(id) ? "paused" : "running";
    if (condition === "running") {
      const { role, active, vid, commit } = await this.#replica!.status();
      this.#seen = { role, isActive: active, vid, commit };
    }
    return { id, condition, isCutOff: network.cutOff.has(id), ...this.#seen, log: this.#log };
  }
}

async function runClient(name: string): Promise<never> {
  const transport = network.transportOf(name);
  const client = await connectLocks({ cluster, transport, sessionTtlMs: SESSION_TTL_MS, cache: false, lazy: true });
  for (;;) {
    // An outage ends a request with an error. The client then asks again.
    await client.request("ledger", ({ token }) => useLock(name, token)).catch(() => sleep(HOLD_MS));
  }
}

/** It does not check `lock.signal`. No check would help a process that is paused just after it. */
async function useLock(name: string, token: bigint): Promise<void> {
  tokens.set(name, Number(token));
  if (pausesNextHolder) network.paused.add(name);
  pausesNextHolder = false;
  do await sleep(HOLD_MS);
  while (network.paused.has(name));
  writes = [{ by: name, token: Number(token), isAccepted: isAccepted(token) }, ...writes].slice(0, SHOWN.writes);
  tokens.delete(name);
}

function isAccepted(token: bigint): boolean {
  try {
    guard.check("ledger", token);
    return true;
  } catch {
    return false;
  }
}

const nodes = new Map(IDS.map((id) => [id, new Node(id)]));

async function perform(action: Action): Promise<unknown> {
  switch (action.type) {
    case "kill":
      return nodes.get(action.id)?.kill();
    case "restart":
      return nodes.get(action.id)?.start();
    case "pause":
      return network.paused.add(action.id);
    case "resume":
      return network.paused.delete(action.id);
    case "cutOff":
      return network.cutOff.add(action.id);
    case "reconnect":
      return network.cutOff.delete(action.id);
    case "pauseNextHolder":
      pausesNextHolder = true;
      return;
    case "repairAll":
      pausesNextHolder = false;
      network.paused.clear();
      network.cutOff.clear();
      return Promise.all([...nodes.values()].map((node) => node.start()));
  }
}

async function report(): Promise<void> {
  const state: ClusterState = {
    nodes: await Promise.all([...nodes.values()].map((node) => node.state())),
    clients: CLIENTS.map((name) => ({ name, isPaused: network.paused.has(name), token: tokens.get(name) })),
    views,
    writes,
  };
  postMessage(state);
}

// One action at a time, so that a restart waits until the killed replica has closed its storage.
let actions = perform({ type: "repairAll" });
addEventListener("message", ({ data }: MessageEvent<Action>) => {
  actions = actions.then(() => perform(data)).catch(reportError);
});
for (const name of CLIENTS) void runClient(name);
setInterval(report, 50);
