// Power cuts on real file systems, with the packed tarball. All nodes share one disk, so they lose power together.
import { randomInt } from "node:crypto";
import { readdirSync, readFileSync, watch } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Child } from "../harness/child.ts";
import { equipment, LINUX, needing, ROOT } from "../harness/needs.ts";
import { freePorts } from "../harness/ports.ts";
import { until } from "../harness/until.ts";
import { HANG_MS, within } from "../harness/within.ts";
import { Project } from "../package/project.ts";
import { getRuntime, root } from "../runtimes.ts";
import { FILE_SYSTEMS, type FileSystem, LoopDisk } from "./loop-disk.ts";

const CUTS = 6;
/** Small, so that cuts also meet snapshots and the removal of old files. */
const SNAPSHOT_EVERY_BYTES = 65_536;

/** The nodes of `serve`. Without any, the application has its own node. */
const SETUPS = { open: [], "one node of serve": ["a"], "three nodes of serve": ["a", "b", "c"] };

const NO_SYNC = `import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
fs.fsync = fs.fdatasync = (_, done) => setImmediate(done, null);
fs.fsyncSync = fs.fdatasyncSync = () => {};
syncBuiltinESMExports();`;

const project = new Project();
const CLI = join(project.folder, "node_modules/viewstamp/dist/entry/cli.js");
const node = getRuntime("node");
let isInstalled = false;

function install(): void {
  if (isInstalled) return;
  project.installPackage();
  project.write({
    "package.json": { type: "module" },
    "writer.js": readFileSync(join(root, "test/deploy/writer.mjs"), "utf8"),
    "no-sync.js": NO_SYNC,
    "serve-without-sync.js": `import "./no-sync.js";\nawait import(${JSON.stringify(CLI)});`,
  });
  isInstalled = true;
}

/** An application and its nodes on one disk, and the writes that they have acknowledged. */
class Site {
  readonly disk: LoopDisk;
  acknowledged = [];
  /** Its parents do not exist yet, so that their entries must be synced too. */
  folder = "new/nested";
  program = CLI;
  /** Without it, the nodes take early snapshots. */
  snapshotEveryBytes: number | undefined = SNAPSHOT_EVERY_BYTES;
  readonly #ids: string[];
  readonly #cluster: string;
  #children: Child[] = [];
  #round = 0;

  static async on(kind: FileSystem, ids: string[]): Promise<Site> {
    install();
    const site = new Site(kind, ids, await freePorts(ids.length));
    site.disk.format();
    return site;
  }

  constructor(kind: FileSystem, ids: string[], ports: number[]) {
    this.disk = new LoopDisk(kind);
    this.#ids = ids;
    this.#cluster = ids.map((id, at) => `${id}=ws://127.0.0.1:${ports[at]}`).join(",");
  }

  /** Starts everything, and resolves to the acknowledged writes that are lost. */
  async start() {
    const flags = ["--cluster", this.#cluster, "--json", "--with-parent", "--suspect-ms", "9000"];
    const { snapshotEveryBytes } = this;
    if (snapshotEveryBytes !== undefined) flags.push("--snapshot-every-bytes", `${snapshotEveryBytes}`);
    const serve = (id: string) => ["serve", "--id", id, "--data", this.#dataOf(id), ...flags];
    const place = this.#cluster ? { cluster: this.#cluster } : { data: this.#dataOf("a"), snapshotEveryBytes };
    const options = JSON.stringify({ ...place, timeoutMs: HANG_MS });
    this.#children = [
      new Child("writer", node, join(project.folder, "writer.js"), [options]),
      ...this.#ids.map((id) => new Child(id, node, this.program, serve(id))),
    ];
    this.#writer.say({ to: "check", round: ++this.#round, acknowledged: this.acknowledged });
    return (await this.#until("the check", () => this.#told("checked")[0])).lost;
  }

  async startWhole(): Promise<void> {
    const lost = await this.start();
    assert.is(lost.length, 0, `start ${this.#round} lacks ${lost.length} writes, such as ${JSON.stringify(lost[0])}`);
  }

  /** Resolves at a random moment of the writing, which goes on. */
  async write(): Promise<void> {
    const count = randomInt(1, 600);
    this.#writer.say({ to: "write", round: this.#round });
    await this.#until(`${count} writes`, () => {
      const told = this.#told("acknowledged");
      return told.length >= count && new Set(told.map(({ kind }) => kind)).size === 3;
    });
    assert.equal(this.#told("failed"), []);
  }

  /** Resolves within 20 ms of the start of node a's next snapshot. These writes must be too few for a regular one. */
  async overwriteUntilSnapshot(times: number, bytes: number): Promise<void> {
    const before = readdirSync(this.#dataOf("a"));
    const watcher = watch(this.#dataOf("a"));
    const begun = new Promise((resolve) =>
      watcher.on(
        "change",
        (_, name) => `${name}`.startsWith("snapshot-") && !before.includes(`${name}`) && resolve(name),
      ),
    );
    this.#writer.say({ to: "overwrite", times, bytes });
    await within(() => `an early snapshot\n${this.#log()}`, begun).finally(() => watcher.close());
    await sleep(randomInt(20));
  }

  async writeUntilFull(): Promise<void> {
    this.#writer.say({ to: "write", round: this.#round });
    const hasStopped = () => this.#told("failed").length > 0 || this.#children.some(({ ended }) => ended);
    await until(() => `a node stops\n${this.#log()}`, hasStopped);
    assert.match(this.#log(), /disk is full|no space left/);
  }

  async cutPower(): Promise<void> {
    await this.#kill();
    this.acknowledged.push(...this.#told("acknowledged"));
    assert.not.match(this.#log(), /quarantin|corrupt/i, this.#log());
    await this.disk.cutPower();
  }

  save(file: string): Promise<void> {
    const place = this.#cluster ? ["--cluster", this.#cluster] : ["--data", this.#dataOf("a")];
    return this.#snapshot("save", file, ...place, "--timeout-ms", `${HANG_MS}`);
  }

  restore(file: string): Promise<void> {
    const data = this.#dataOf("a");
    const place = this.#cluster ? ["--cluster", this.#cluster, "--data", `a=${data}`] : ["--data", data];
    return this.#snapshot("restore", file, ...place);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#kill();
    this.disk[Symbol.dispose]();
  }

  get #writer(): Child {
    return this.#children[0];
  }

  async #snapshot(...args: string[]): Promise<void> {
    const command = new Child("snapshot", node, this.program, ["snapshot", ...args]);
    assert.is((await command.exited).code, 0, command.complaints);
  }

  #dataOf(id: string): string {
    return join(this.disk.path, this.folder, id);
  }

  #told(wanted: string) {
    return this.#writer.facts.filter(({ event }) => event === wanted);
  }

  #log(): string {
    const linesOf = ({ name, facts, complaints }: Child) => [
      `${name}: ${complaints}`,
      ...facts.filter(({ event }) => event !== "acknowledged").map((fact) => JSON.stringify(fact)),
    ];
    return this.#children.flatMap(linesOf).join("\n");
  }

  #until<Found>(what: string, check: () => Found) {
    const checkAlive = () => {
      if (this.#children.some(({ ended }) => ended)) throw new Error(`a process ended before ${what}\n${this.#log()}`);
      return check();
    };
    return until(() => `${what}\n${this.#log()}`, checkAlive);
  }

  async #kill(): Promise<void> {
    for (const child of this.#children) child.signal("SIGKILL");
    await Promise.all(this.#children.map(({ exited }) => exited));
  }
}

for (const kind of FILE_SYSTEMS) {
  const isPossible = LINUX.isMet && ROOT.isMet && LoopDisk.isPossible(kind);
  const onDisk = needing(test, LINUX, ROOT, equipment(`mkfs.${kind}, and a loop device to mount it`, isPossible));

  for (const [setup, ids] of Object.entries(SETUPS)) {
    onDisk(`${kind}, ${setup}: ${CUTS} cuts lose no key, job or fencing token`, async () => {
      await using site = await Site.on(kind, ids);
      await site.startWhole();
      for (let cut = 0; cut < CUTS; cut++) {
        await site.write();
        await site.cutPower();
        await site.startWhole();
      }
    });

    onDisk(`${kind}, ${setup}: ${CUTS} cuts at early snapshots lose nothing`, async () => {
      await using site = await Site.on(kind, ids);
      site.snapshotEveryBytes = undefined;
      await site.startWhole();
      for (let cut = 0; cut < CUTS; cut++) {
        // Once, a cluster gets only small entries, which it saves when it is idle.
        if (cut === 1 && ids.length > 1) await site.overwriteUntilSnapshot(4000, 1);
        else await site.write().then(() => site.overwriteUntilSnapshot(400, 50_000));
        await site.cutPower();
        await site.startWhole();
      }
    });

    onDisk(`${kind}, ${setup}: a backup and a restore each survive a cut just after their command`, async () => {
      await using site = await Site.on(kind, ids);
      const backup = join(site.disk.path, "state.backup");
      await site.startWhole();
      await site.write();
      await site.cutPower();
      // No write runs now, because its sync could commit the backup's directory entry too.
      await site.startWhole();
      await site.save(backup);
      await site.cutPower();
      site.folder = "restored/nested";
      await site.restore(backup);
      await site.disk.cutPower();
      await site.startWhole();
    });

    onDisk(`${kind}, ${setup}: a disk that fills up, loses power and is freed loses nothing`, async () => {
      await using site = await Site.on(kind, ids);
      await site.startWhole();
      site.disk.fill(2 * 1024 * 1024);
      await site.writeUntilFull();
      await site.cutPower();
      assert.ok(site.acknowledged.length > 0);
      site.disk.free();
      await site.startWhole();
      await site.write();
      await site.cutPower();
      await site.startWhole();
    });
  }

  onDisk(`${kind}, the control: a cut loses writes when syncs do nothing`, async () => {
    await using site = await Site.on(kind, ["a"]);
    site.program = join(project.folder, "serve-without-sync.js");
    await site.startWhole();
    await site.write();
    await site.cutPower();
    assert.ok((await site.start()).length > 0);
  });
}

process.once("SIGINT", () => process.exit(1)).once("SIGTERM", () => process.exit(1));

test.run();
