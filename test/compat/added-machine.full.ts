// A machine is added to a cluster that has nodes of the last release.
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../mod.ts";
import { webSocket } from "../../transports/websocket.ts";
import type { Child } from "../harness/child.ts";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import { freePorts } from "../harness/ports.ts";
import { commandFor } from "../harness/program.ts";
import { HANG_MS, within } from "../harness/within.ts";
import { getRuntime, root } from "../runtimes.ts";
import notes from "./notes-machine.ts";
import { buildRelease, LAST_RELEASE, listOf, serve, serving } from "./release.ts";

const old = await buildRelease(LAST_RELEASE);
const currentCli = join(root, "src/cli/main.ts");
const notesFile = join(root, "test/compat/notes-machine.ts");
const programs = {
  released: [old.cli, []],
  current: [currentCli, []],
  withNotes: [currentCli, ["--machine", notesFile]],
} as const;
const WRONG_MACHINE = 7;

async function newCluster() {
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-added-"));
  const ports = await freePorts(3);
  const urls = Object.fromEntries(["a", "b", "c"].map((id, index) => [id, `ws://127.0.0.1:${ports[index]}`]));
  const nodes = new Map<string, Child>();
  const clients: { close(): Promise<void> }[] = [];
  const cluster = Object.values(urls);
  const stop = async (id: string, signal: NodeJS.Signals = "SIGTERM") => {
    const node = nodes.get(id);
    nodes.delete(id);
    node?.signal(signal);
    await within(`${id} exits`, node?.exited ?? Promise.resolve());
  };
  const start = async (id: string, program: keyof typeof programs) => {
    await stop(id);
    const node = serve(programs[program][0], id, urls, folder, programs[program][1]);
    nodes.set(id, node);
    return node;
  };
  const opened = <Client extends { close(): Promise<void> }>(client: Client) => {
    clients.push(client);
    return client;
  };
  return {
    folder,
    urls,
    nodes,
    start,
    stop,
    restart: async (id: string, program: keyof typeof programs) => serving(await start(id, program)),
    store: async () =>
      opened(await old.connect({ ...PATIENT_CLIENT, cluster, machine: old.kv, transport: old.webSocket() })),
    notes: async (at = cluster) =>
      opened(await connect({ ...PATIENT_CLIENT, cluster: at, machine: notes, transport: webSocket() })),
    async close() {
      await Promise.all(clients.map((client) => client.close()));
      await Promise.all([...nodes.keys()].map((id) => stop(id, "SIGKILL")));
      rmSync(folder, { recursive: true, force: true });
    },
  };
}

const event = (node: Child | undefined, name: string, has = "") =>
  within(
    `${node!.name} reports ${name}`,
    node!.waitFor((fact) => fact.event === name && JSON.stringify(fact).includes(has)),
  );

function viewstamp(...args: string[]) {
  const [binary = "", ...before] = commandFor(getRuntime("node"), currentCli);
  const { status, stderr } = spawnSync(binary, [...before, ...args], { encoding: "utf8", timeout: HANG_MS });
  assert.is(status, 0, stderr);
}

test("a rolling restart adds the machine, and can be rolled back until the last node has it", async () => {
  const cluster = await newCluster();
  try {
    await Promise.all(["a", "b", "c"].map((id) => cluster.restart(id, "released")));
    const store = await cluster.store();
    await store.put({ key: "kept", value: "before" });
    await cluster.restart("c", "withNotes");
    assert.equal(
      cluster.nodes.get("a")!.facts.filter(({ event }) => event === "rejected"),
      [],
    );
    await cluster.restart("c", "released");
    await cluster.restart("b", "withNotes");
    // The smallest id takes over, so b leads the released c.
    await cluster.restart("a", "withNotes");
    const client = await cluster.notes([cluster.urls["b"]!]);
    assert.is(await client.add("too early").catch(({ code }) => code), "UnknownCommand");
    await store.put({ key: "kept", value: "between" });

    // The others switch once c has left the view. It comes back too old, and is told so.
    await cluster.stop("c");
    await event(cluster.nodes.get("b"), "upgraded", '"notes"');
    await event(await cluster.start("c", "released"), "tooOld", "notes");
    await cluster.restart("c", "withNotes");
    assert.is(await client.add("first"), 1);

    for (const program of ["released", "current"] as const) {
      const node = await cluster.start("a", program);
      assert.is((await within(`${program} is refused`, node.exited)).code, WRONG_MACHINE);
      assert.match(JSON.stringify(node.facts) + node.complaints, "notes");
    }
    await cluster.restart("a", "withNotes");
    assert.not.ok(cluster.nodes.get("a")!.facts.some(({ event }) => event === "setAside"));
    assert.equal(await client.all(), ["first"]);
    assert.is((await store.get("kept"))?.value, "between");
  } finally {
    await cluster.close();
  }
});

for (const [bootstrapper, others] of [
  ["released", "withNotes"],
  ["withNotes", "released"],
] as const) {
  test(`a cluster is bootstrapped by a ${bootstrapper} node with ${others} nodes`, async () => {
    const cluster = await newCluster();
    try {
      await Promise.all([
        cluster.restart("a", bootstrapper),
        cluster.restart("b", others),
        cluster.restart("c", others),
      ]);
      const store = await cluster.store();
      await store.put({ key: "k", value: "v" });
      assert.is((await store.get("k"))?.value, "v");
      for (const { facts } of cluster.nodes.values()) assert.not.ok(facts.some(({ event }) => event === "upgraded"));
    } finally {
      await cluster.close();
    }
  });
}

test("an added machine survives recover, and a backup from before it gets it again", async () => {
  const cluster = await newCluster();
  const ids = ["a", "b", "c"];
  const [backup, data] = [join(cluster.folder, "backup"), join(cluster.folder, "a")];
  const startOver = async (prepare: () => void) => {
    await Promise.all(ids.map((id) => cluster.stop(id, "SIGKILL")));
    for (const id of ["b", "c"]) rmSync(join(cluster.folder, id), { recursive: true });
    prepare();
    await Promise.all(ids.map((id) => cluster.restart(id, "withNotes")));
  };
  try {
    await Promise.all(ids.map((id) => cluster.restart(id, "current")));
    await (await cluster.store()).put({ key: "k", value: "v" });
    viewstamp("snapshot", "save", backup, "--timeout-ms", `${HANG_MS}`, "--cluster", listOf(cluster.urls));
    await startOver(() => {
      rmSync(data, { recursive: true });
      viewstamp("snapshot", "restore", backup, "--data", `a=${data}`, "--cluster", listOf(cluster.urls));
    });
    await event(cluster.nodes.get("a"), "upgraded", '"notes"');
    assert.is(await (await cluster.notes()).add("first"), 1);

    await startOver(() => viewstamp("recover", data, "--force", "--machine", notesFile));
    assert.equal(await (await cluster.notes()).all(), ["first"]);
    assert.is((await (await cluster.store()).get("k"))?.value, "v");
  } finally {
    await cluster.close();
  }
});

test.run();
