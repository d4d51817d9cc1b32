// A client presents only credentials of its first subject, whatever its credential function returns and whenever.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { SEED, sample } from "../../harness/seeds.ts";
import { cluster, obey, onlySessions, watch } from "./scripted-cluster.ts";

const UNAUTHORIZED = { accepted: false, code: "Unauthorized", text: "the credential is not valid" };

let issued = 0;
const tokenOf = (sub: string) => `head.${Buffer.from(JSON.stringify({ sub, n: issued++ })).toString("base64url")}.mac`;
const subjectOf = (token: string) =>
  token.includes(".") && JSON.parse(`${Buffer.from(token.split(".")[1], "base64url")}`).sub;
const inHello = (hello) => new TextDecoder().decode(hello.authentication);
const faultOf = ({ code, error }) => [code, error?.data.reason];

/** Nodes that accept each token for four seconds, and a client whose function follows `login.now`. */
function signedIn(now: () => unknown) {
  const { world, a, b, c } = cluster();
  const [nodes, login] = [[a, b, c], { now }];
  for (const node of nodes) {
    node.expiresInMs = 4000;
    node.greet = (hello) => (subjectOf(inHello(hello)) ? undefined : UNAUTHORIZED);
  }
  const presented = () =>
    nodes
      .flatMap(({ ends }) => ends)
      .flatMap(({ hello, messages }) => [hello && inHello(hello), ...messages.map(({ credential }) => credential)])
      .flatMap((token) => (token && subjectOf(token)) || []);
  const start = () => world.client({ credential: () => login.now(), timeoutMs: 60_000 });
  return { world, nodes, login, start, presented: () => [...new Set(presented())] };
}

test("on generated logins and outages, the nodes see only the first subject, and its user is served again", async () => {
  const random = new SeededRandom(SEED);
  const pick = (items) => items[Math.floor(random.next() * items.length)];
  for (let run = 0; run < sample(60, 600); run++) {
    let first: string | undefined;
    const given = (subject: string) => {
      first ??= subject;
      return tokenOf(subject);
    };
    const logins = [
      () => given("ada"),
      () => given("bøb 🔒"),
      () => "<html>",
      () => Promise.reject(new Error("down")),
      () => new Promise((resolve) => world.clock.setTimer(3000, () => resolve(given("cyd")))),
    ];
    const { world, nodes, login, start, presented } = signedIn(pick(logins));
    for (const node of nodes) node.down = run % 2 === 0;
    const client = start();
    const calls = [];
    const actions = [
      () => (login.now = pick(logins)),
      () => nodes.map((node) => node.kill()),
      () => nodes.map((node) => (node.down = false)),
      () => calls.push(watch(client.execute("m", "put", 1)), watch(client.ask("m", "get", 1))),
    ];
    for (let step = 0; step < 20; step++) {
      pick(actions)();
      await world.clock.advance(pick([0, 10, 500, 2500, 5000]));
    }
    for (const node of nodes) node.down = false;
    login.now = () => given(first ?? "ada");
    await world.clock.advance(15_000);
    const last = watch(client.execute("m", "put", 1));
    await world.clock.advance(5000);
    assert.equal([presented(), last.state], [[first], "resolved"], `run ${run}`);
    assert.not(
      calls.some(({ state }) => state === "waiting"),
      `run ${run}`,
    );
  }
});

test("a command that waits through an outage fails for the next user, and says whether it may have run", async () => {
  const { world, nodes, login, start, presented } = signedIn(() => tokenOf("ada"));
  nodes[0].answer = onlySessions;
  const client = start();
  const sent = watch(client.execute("m", "put", 1));
  await world.settle();
  for (const node of nodes) node.kill();
  await world.settle();
  const unsent = watch(client.execute("m", "put", 2));
  login.now = () => tokenOf("bob");
  await world.clock.advance(5000);
  for (const node of nodes) Object.assign(node, { down: false, answer: obey });
  await world.clock.advance(5000);
  for (const call of [sent, unsent]) assert.equal(faultOf(call), ["Unauthorized", "otherSubject"]);
  assert.equal([sent.error.outcomeUnknown, unsent.error.outcomeUnknown, presented()], [true, false, ["ada"]]);
  assert.match(sent.error.message, 'is for "bob", but the first was for "ada"');
});

test("a first credential that no node has accepted keeps its calls from the next user", async () => {
  const { world, nodes, login, start, presented } = signedIn(() => tokenOf("ada"));
  for (const node of nodes) Object.assign(node, { down: true, greet: () => UNAUTHORIZED });
  const call = watch(start().execute("m", "put", 1));
  await world.clock.advance(5000);
  login.now = () => tokenOf("bob");
  for (const node of nodes) node.down = false;
  await world.clock.advance(10_000);
  assert.equal([faultOf(call), presented()], [["Unauthorized", "otherSubject"], ["ada"]]);
});

test("calls stop once another user has signed in, although the old credential is still valid", async () => {
  const { world, login, start } = signedIn(() => tokenOf("ada"));
  const client = start();
  await world.settle();
  login.now = () => tokenOf("bob");
  await world.clock.advance(2100);
  const call = watch(client.ask("m", "get", 1));
  await world.clock.advance(500);
  assert.equal(faultOf(call), ["Unauthorized", "otherSubject"]);
});

test("a function that throws, hangs or returns nothing is an outage, and a node's refusal is neither", async () => {
  for (const [now, reason] of [
    [() => Promise.reject(new Error("down")), "credentialFunction"],
    [() => new Promise(() => {}), "credentialFunction"],
    [() => "", "credentialFunction"],
    [() => "<html>", undefined],
  ]) {
    const { world, start } = signedIn(now);
    const call = watch(start().execute("m", "put", 1));
    await world.clock.advance(11_000);
    assert.equal(faultOf(call), ["Unauthorized", reason]);
  }
});

test.run();
