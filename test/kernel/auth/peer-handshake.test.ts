// Nodes prove the secret to each other. Recorded, reflected and passed-on handshakes fail.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { loadSecurity } from "../../../src/hosting/setup/platform.ts";
import type { Secrets } from "../../../src/kernel/auth/secrets.ts";
import {
  decodeChallenge,
  decodeHello,
  decodeHelloReply,
  decodeProof,
  encodeChallenge,
  encodeHello,
  encodeHelloReply,
  encodeProof,
} from "../../../src/kernel/protocol/codec/hello-codec.ts";
import type { ReplicaDriver } from "../../../src/kernel/replica/replica.ts";
import { VirtualClock } from "../../harness/virtual-clock.ts";
import { type Dial, FakeEndpoint, Net, Stage } from "../replica/kit.ts";
import { fetchOf, helloFrom, status, Visitor, visit, welcomeFrom } from "../replica/stories.ts";
import { OTHER_SECRET, SECRET } from "./kit.ts";

interface Settings {
  readonly secrets?: Secrets;
  readonly allowAnonymous?: boolean;
}

const STRICT: Settings = { secrets: [SECRET] };
const TRANSITION: Settings = { secrets: [SECRET], allowAnonymous: true };
const OPEN: Settings = {};

async function start(stage: Stage, { secrets, allowAnonymous = false }: Settings): Promise<ReplicaDriver> {
  stage.setup = { ...stage.setup, security: secrets && (await loadSecurity(secrets, allowAnonymous)) };
  stage.core.answer = (event) =>
    event.type === "client" && event.message.type === "askStatus"
      ? [{ type: "answer", client: event.client, message: status(event.message.xid), after: 0 }]
      : [];
  return stage.start();
}

async function pair(ofA: Settings, ofB: Settings) {
  const clock = new VirtualClock();
  const net = new Net(clock);
  const [a, b] = [new Stage(clock, net, "a"), new Stage(clock, net, "b")];
  const replicas = [await start(a, ofA), await start(b, ofB)] as const;
  await clock.advance(600);
  return { clock, net, a, b, replicas };
}

/** How many connections each way have reached the core. */
function admitted(stage: Stage): [number, number] {
  return [stage.core.of("linkUp").length, stage.core.of("inboundUp").length];
}

function verdict(visitor: FakeEndpoint): string {
  const reply = decodeHelloReply(visitor.frames.at(-1)!);
  return reply.accepted ? "accepted" : reply.code;
}

async function play(stage: Stage, frames: readonly Uint8Array[]): Promise<Visitor> {
  const visitor = new Visitor(stage, stage.setup.listen);
  for (const frame of frames) {
    await stage.clock.advance(3);
    visitor.sendFrame(frame);
  }
  await stage.clock.advance(5);
  return visitor;
}

const handshakeOf = ({ near, far }: Dial) => ({ dialer: near.sent.slice(0, 2), listener: far.sent.slice(0, 2) });

for (const [what, ofA, ofB, anonymous] of [
  ["the same secret", STRICT, STRICT, []],
  ["a new secret on one node", { secrets: [OTHER_SECRET, SECRET] }, STRICT, []],
  ["the old secret left on one node", { secrets: [SECRET, OTHER_SECRET] }, { secrets: [OTHER_SECRET] }, []],
  ["the end of the transition on one node", TRANSITION, STRICT, []],
  ["the start of the transition on one node", TRANSITION, OPEN, ['node "b"']],
] as const) {
  test(`nodes connect both ways with ${what}`, async () => {
    const { a, b, replicas } = await pair(ofA, ofB);
    assert.equal([admitted(a), admitted(b)].flat(), [1, 1, 1, 1]);
    assert.equal((await replicas[0].status()).anonymous, anonymous);
  });
}

for (const [what, ofA, ofB, text] of [
  ["different secrets", STRICT, { secrets: [OTHER_SECRET] }, "did not prove that it knows the secret"],
  [
    "different secrets in the transition",
    TRANSITION,
    { secrets: [OTHER_SECRET], allowAnonymous: true },
    "did not prove",
  ],
  ["a secret on one node only", STRICT, OPEN, 'node "b" has no secret'],
] as const) {
  test(`nodes do not connect with ${what}`, async () => {
    const { a } = await pair(ofA, ofB);
    assert.equal(admitted(a), [0, 0]);
    assert.ok(a.of("rejected").length > 0);
    assert.ok(a.of("rejected").every((event) => event.code === "Unauthorized" && event.text.includes(text)));
  });
}

test("the secret is never sent", async () => {
  const { net } = await pair(STRICT, STRICT);
  const sent = net.dials.flatMap(({ near, far }) => [...near.sent, ...far.sent]);
  assert.ok(sent.length >= 8);
  assert.not(sent.some((frame) => Buffer.from(frame).includes(SECRET)));
});

test("a dialer's recorded handshake fails, and does not displace the real peer", async () => {
  const { a, net } = await pair(STRICT, STRICT);
  const real = net.last("fake://a");
  assert.is(verdict(await play(a, handshakeOf(real).dialer)), "Unauthorized");
  assert.equal(admitted(a), [1, 1]);
  assert.is(real.far.closedWith, undefined);
});

for (const [what, frames] of [
  ["whole", (listener: Uint8Array[]) => listener],
  ["without its challenge", (listener: Uint8Array[]) => listener.slice(1)],
] as const) {
  test(`a listener's recorded handshake fails ${what}`, async () => {
    const { a, net, clock, replicas } = await pair(STRICT, STRICT);
    const recorded = frames(handshakeOf(net.last("fake://b")).listener);
    void replicas[1].kill();
    await clock.advance(20);
    await net.listen("fake://b", (connection) => {
      const endpoint = new FakeEndpoint();
      endpoint.onFrame = () => connection.send(recorded[endpoint.frames.length - 1]!);
      return endpoint;
    });
    await clock.advance(600);
    assert.equal(admitted(a), [1, 1]);
    assert.equal([a.of("rejected")[0]?.by, a.of("rejected")[0]?.code], ["us", "Unauthorized"]);
  });
}

/** Listens at b's address, and passes what the dialer sends on to `target`, and the answers back. */
async function passOn(
  a: Stage,
  target: string,
  change = (frame: Uint8Array, _index: number) => frame,
): Promise<FakeEndpoint[]> {
  const onward: FakeEndpoint[] = [];
  await a.net.listen("fake://b", (connection) => {
    const [near, far] = [new FakeEndpoint(), new FakeEndpoint()];
    const end = a.net.dial(target, far);
    near.onFrame = (frame) => {
      const changed = change(frame, near.frames.length - 1);
      a.clock.setTimer(2, () => end.send(changed));
    };
    far.onFrame = (frame) => connection.send(frame);
    onward.push(far);
    return near;
  });
  return onward;
}

function renamed(frame: Uint8Array, index: number): Uint8Array {
  if (index > 0) return frame;
  const hello = decodeHello(frame);
  return encodeHello({ ...hello, node: { ...hello.node!, id: "b" } });
}

for (const [what, change] of [
  ["as it is", undefined],
  ["under the peer's name", renamed],
] as const) {
  test(`a node's handshake that is reflected to it ${what} fails`, async () => {
    const a = new Stage();
    const onward = await passOn(a, "fake://a", change);
    await start(a, STRICT);
    await a.clock.advance(50);
    assert.is(verdict(onward[0]!), "Unauthorized");
    assert.equal(admitted(a), [0, 0]);
  });
}

test("a handshake for one node cannot be passed on to another", async () => {
  const a = new Stage();
  const c = new Stage(a.clock, a.net, "c");
  c.setup = { ...c.setup, cluster: [] };
  await start(c, STRICT);
  const onward = await passOn(a, "fake://c");
  await start(a, STRICT);
  await a.clock.advance(50);
  assert.is(verdict(onward[0]!), "Unauthorized");
  assert.equal([admitted(a), admitted(c)].flat(), [0, 0, 0, 0]);
});

test("a proof covers the versions of the hello", async () => {
  const a = new Stage();
  const b = new Stage(a.clock, a.net, "b");
  b.setup = { ...b.setup, cluster: [], listen: "fake://behind" };
  await start(b, STRICT);
  const onward = await passOn(a, "fake://behind", (frame, index) =>
    index > 0 ? frame : encodeHello({ ...decodeHello(frame), protocol: { least: 2, newest: 3 } }),
  );
  await start(a, STRICT);
  await a.clock.advance(50);
  assert.is(verdict(onward[0]!), "Unauthorized");
});

test("a listener that returns the dialer's own proof fails", async () => {
  const a = new Stage();
  await a.net.listen("fake://b", (connection) => {
    const endpoint = new FakeEndpoint();
    endpoint.onFrame = (frame) =>
      connection.send(
        endpoint.frames.length === 1
          ? encodeChallenge(decodeHello(frame).authentication!)
          : encodeHelloReply({ ...welcomeFrom("b", "b1"), authentication: decodeProof(frame) }),
      );
    return endpoint;
  });
  await start(a, TRANSITION);
  assert.equal(admitted(a), [0, 0]);
  assert.is(a.of("rejected")[0]?.code, "Unauthorized");
});

test("before its proof a peer learns only a nonce, and its messages do not reach the core", async () => {
  const a = new Stage();
  await start(a, STRICT);
  const hello = helloFrom("b", "b1", {
    protocol: { least: 1, newest: 3 },
    clusterId: "c2",
    authentication: new Uint8Array(32),
  });
  const visitor = await visit(a, hello);
  assert.equal(
    visitor.frames.map((frame) => decodeChallenge(frame)?.length),
    [32],
  );
  visitor.say(fetchOf(1));
  await a.clock.advance(5);
  assert.ok(visitor.lost);
  assert.equal(a.core.of("message"), []);
  assert.is(verdict(await play(a, [encodeHello(hello), encodeProof(new Uint8Array(0))])), "Unauthorized");
  const silent = await visit(a, hello);
  await a.clock.advance(2000);
  assert.ok(silent.lost, "the deadline covers the proof");
});

test.run();
