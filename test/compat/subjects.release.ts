// Subjects beside the nodes, clients and data of 0.15.0, which knows none.
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import * as current from "../../mod.ts";
import { fileStorage } from "../../src/kernel/storage/file.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../harness/patient.ts";
import { freePorts } from "../harness/ports.ts";
import { until } from "../harness/until.ts";
import { Api } from "../hosting/http/api.ts";
import { credential, SECRET } from "../kernel/auth/kit.ts";
import { buildRelease } from "./release.ts";

const old = await buildRelease("0.15.0");
const fresh = { ...current, fileStorage };

const deskOf = ({ defineMachine, command, query }) =>
  defineMachine({
    name: "desk",
    version: 1,
    init: () => ({ count: 0 }),
    commands: {
      add: command(v.any(), (state) => ++state.count),
      who: command(v.any(), (_state, _input, ctx) => ctx.subject),
    },
    queries: {
      count: query(v.any(), ({ count }) => count),
      whose: query(v.any(), (_state, _input, ctx) => ctx.subject),
    },
  });

const codeOf = (call: Promise<unknown>) => call.then(String, ({ code }) => code);

test("a mixed cluster takes no subject from a user, and 0.15.0 leaves a log with subjects alone", async () => {
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-subjects-"));
  const ports = await freePorts(3);
  const cluster = Object.fromEntries(["a", "b", "c"].map((id, at) => [id, `ws://127.0.0.1:${ports[at]}`]));
  const nodes = new Map();
  const start = async (id: string, release, upgradeAfterMs?: number) => {
    await nodes.get(id)?.stop();
    const storage = release.fileStorage(join(folder, id));
    const options = { id, cluster, storage, machine: deskOf(release), secret: SECRET, observer() {}, ...PATIENT_NODE };
    nodes.set(id, await release.startReplica({ ...options, upgradeAfterMs }));
  };
  const whole = () =>
    until("the nodes agree", async () => {
      const all = await Promise.all([...nodes.values()].map((node) => node.status()));
      return all.every(({ active, members, hash }) => active && members.length === 3 && hash === all[0].hash) && all[0];
    });
  const [user, admin] = [await credential("ada", ["desk:write:*"]), await credential("ops", ["admin"])];
  const connect = (release, presented: string) =>
    release.connect({
      cluster: Object.values(cluster),
      machine: deskOf(release),
      credential: presented,
      ...PATIENT_CLIENT,
    });
  const post = (id: string, presented: string, call: string) =>
    new Api(cluster[id]!, presented)
      .send(`POST /v1/machines/desk/${call}`, { body: 0 })
      .then(({ json }) => json?.code ?? json);
  try {
    for (const id of "abc") await start(id, old);
    await whole();
    await using ada = await connect(fresh, user);
    await using ops = await connect(fresh, admin);
    await using oldAda = await connect(old, user);
    let count = 0;
    const serves = async (newId: string) => {
      for (const client of [ada, oldAda]) assert.is(await client.add(0), ++count);
      for (const id of "abc")
        assert.equal([await post(id, user, "add"), await post(id, user, "count")], [++count, count]);
      for (const call of [ada.add, ada.count]) assert.is(await codeOf(call(0, { subject: "bob" })), "Forbidden");
      for (const call of [ops.who, ops.whose]) assert.is(await codeOf(call(0, { subject: "bob" })), "WrongMachine");
      assert.is(await post(newId, user, "add?subject=bob"), "Forbidden");
    };

    await start("b", fresh, 0);
    assert.is((await whole()).primary, "a");
    await serves("b");
    assert.is(await post("c", admin, "add?subject=bob"), "InvalidInput");

    // The smallest id takes over, so a new primary now has an old backup.
    await start("a", fresh, 0);
    assert.is((await whole()).primary, "b");
    assert.is(await codeOf(ops.whose(0, { subject: "bob" })), "WrongMachine");
    assert.is(await ops.add(0, { subject: "bob" }), ++count);
    for (const id of "abc") assert.is(await post(id, user, "add"), ++count);
    await whole();

    await start("c", fresh, 0);
    await until("the switch", async () => (await codeOf(ada.whose(0))) === "ada");
    assert.equal(
      [await oldAda.who(0), await oldAda.whose(0), await ops.who(0, { subject: "bob" })],
      ["ada", "ada", "bob"],
    );
    await whole();
    for (const id of "abc") assert.equal([await post(id, user, "who"), await post(id, user, "whose")], ["ada", "ada"]);

    assert.is(await codeOf(start("b", old)), "WrongMachine");
    assert.not.match(readdirSync(join(folder, "b")).join(), "aside");
  } finally {
    for (const node of nodes.values()) await node.stop();
    rmSync(folder, { recursive: true });
  }
});

test.run();
