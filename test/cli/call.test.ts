import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, issueCredential, query } from "../../mod.ts";
import { kv as builtInKv } from "../../src/entry/kv.ts";
import { builtInMachines } from "../../src/hosting/host/machines.ts";
import notes from "../compat/notes-machine.ts";
import { onPacedClock } from "../harness/paced-clock.ts";
import { cleanUp, fed, fileWith, oneNode, saysOnly, viewstampWith } from "./support.ts";

const secret = "5e".repeat(32);
let url = "";

async function callAs(right: string, ...args: string[]) {
  const credential = await issueCredential({ secret, subject: "ann", rights: [right] });
  return await viewstampWith({ VIEWSTAMP_CLUSTER: url, VIEWSTAMP_CREDENTIAL: credential }, "call", ...args);
}
const call = (...args: string[]) => callAs("admin", ...args);

onPacedClock(test);

const desk = defineMachine({
  name: "desk",
  version: 1,
  init: () => ({}),
  commands: {
    settle: command(v.undefined(), () => "settled", { allow: "server" }),
    sign: command(v.undefined(), (_state, _input, ctx) => ctx.subject, { allow: "user" }),
  },
  queries: {
    mine: query(v.undefined(), () => "yours", { allow: (_state, _input, ctx) => ctx.subject === "bob" }),
    greeting: query(v.undefined(), (_state, _input, ctx) => ctx.subject ?? "stranger", { allow: "anyone" }),
  },
});

test.before(async () => {
  [url] = await oneNode({ secret, machines: [...builtInMachines, notes, desk] });
});

test("runs the commands and queries of a machine that it has never seen", async () => {
  assert.equal(await call("notes.add", '"milk"'), { code: 0, out: "1", err: "" });
  assert.equal(await call("notes.all"), { code: 0, out: '[\n  "milk"\n]', err: "" });
  assert.is((await call("notes.all", "--json", "--local")).out, '["milk"]');
});

test("a caller whom allow does not admit is refused", async () => {
  assert.is((await call("desk.settle")).out, '"settled"');
  const denied = await callAs("notes:read:*", "desk.mine");
  for (const name of ["desk.settle", "desk.mine"]) {
    const { code, err } = await callAs("desk:write:*", name);
    assert.is(code, denied.code);
    assert.match(err, /only the server may|does not let this user/);
  }
});

test("--subject and --visitor make a command or query as that caller, and never as the server", async () => {
  assert.is((await call("desk.sign", "--subject", "bob")).out, '"bob"');
  assert.is((await call("desk.mine", "--subject", "bob")).out, '"yours"');
  assert.is((await call("desk.mine", "--subject", "bob", "--local")).out, '"yours"');
  assert.is((await call("desk.greeting", "--visitor")).out, '"stranger"');
  saysOnly(await call("desk.mine", "--subject", "eve"), 9, /does not let this user/);
  saysOnly(await call("desk.sign", "--visitor"), 9, /visitor|user/);
  for (const caller of [["--subject", "ann"], ["--visitor"]])
    saysOnly(await call("desk.settle", ...caller), 9, /only the server may/);
  for (const name of ["desk.sign", "desk.mine"])
    saysOnly(
      await callAs("desk:write:*", name, "--subject", "bob"),
      9,
      /^viewstamp: desk\.\w+ was refused: [^;]*admin[^;]*$/,
    );
});

test("an empty or invalid subject is refused", async () => {
  for (const unset of [["--subject", ""], ["--subject="], ["--subject"], ["--subject", "--json"]])
    saysOnly(await call("desk.settle", ...unset), 2, /--subject needs a value/);
  saysOnly(await call("--subject", "desk.settle"), 2, /MACHINE.CALL is missing/);
  saysOnly(await call("desk.sign", "--subject", "x".repeat(257)), 2, /1 to 256 characters/);
  saysOnly(await call("desk.sign", "--subject", "bob", "--visitor"), 2, /cannot be used together/);
});

test("carries values that JSON lacks, and prints nothing for no result", async () => {
  const credential = fileWith("credential", await issueCredential({ secret, subject: "ann", rights: ["admin"] }));
  const input = '{"key": "k", "value": {"$bytes": "/wA="}, "fence": {"$bigint": "7"}}';
  assert.is((await fed(input, "call", "kv.put", "-", "--cluster", url, "--credential-file", credential)).code, 0);
  assert.equal(JSON.parse((await call("kv.get", '"k"')).out).value, { $bytes: "/wA=" });
  assert.equal(await call("kv.get", '"absent"'), { code: 0, out: "", err: "" });
});

test("ttlMs: null and neverEarly work where kv lacks them, as before feature level 6", async () => {
  // An extension keeps the commands that kv has before that level.
  const machines = [defineMachine({ ...builtInKv, version: 3, previous: builtInKv })];
  const [cluster] = await oneNode({ machines });
  const kv = async (name: string, input: unknown) => {
    const { out, err } = await viewstampWith(
      { VIEWSTAMP_CLUSTER: cluster },
      "call",
      `kv.${name}`,
      JSON.stringify(input),
    );
    assert.is(err, "");
    return JSON.parse(out);
  };
  const ways = {
    compareAndSet: (write, version) => ({ ...write, version }),
    transact: (write, version) => ({ checks: [{ key: write.key, version }], writes: [write] }),
  };
  for (const [key, inputOf] of Object.entries(ways)) {
    const { version } = await kv(key, inputOf({ key, value: "a", ttlMs: 600_000, neverEarly: true }, 0));
    assert.ok((await kv("getWithTtl", key)).expiresInMs > 0);
    const last = await kv(key, inputOf({ key, value: "b", ttlMs: null }, version));
    assert.equal(await kv("getWithTtl", key), { value: "b", version: last.version });
  }
});

test("reports a machine's refusal with its code and data", async () => {
  saysOnly(await call("notes.add", '""'), 1, /notes.add was refused: EMPTY \{"notes":1\}/);
  assert.equal(JSON.parse((await call("notes.add", '""', "--json")).out), { code: "EMPTY", data: { notes: 1 } });
});

test("explains a wrong name or input, and changes nothing", async () => {
  saysOnly(await call("notes"), 2, /MACHINE.CALL/);
  saysOnly(await call("notes.add", "milk"), 2, /not valid JSON/);
  saysOnly(await call("notes.add", "7"), 2, /notes.add/);
  saysOnly(await call("notes.ad", '"x"'), 1, /machine notes has no command or query ad/);
  saysOnly(await call("note.add", '"x"'), 1, /no machine note; it runs .*notes/);
  saysOnly(await call("notes.add", '"x"', "--local"), 1, /no query "add"/);
  assert.is((await call("notes.all", "--json")).out, '["milk"]');
});

test("needs only the right to the names that the call touches", async () => {
  assert.is((await callAs("kv:write:mine/*", "kv.put", '{"key": "mine/1", "value": "v"}')).code, 0);
  assert.is((await callAs("kv:read:mine/*", "kv.get", '"mine/1"')).code, 0);
  saysOnly(await callAs("kv:read:mine/*", "kv.delete", '"mine/1"'), 9, /kv:write:mine\/1/);
  saysOnly(await callAs("kv:read:mine/*", "kv.get", '"k"'), 9, /kv:read:k/);
});

test.after(cleanUp);
test.run();
