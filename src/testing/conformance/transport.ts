/**
 * The transport contract as tests, one for each rule.
 * @module
 */
import assert from "node:assert/strict";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { type Listener, MAX_FRAME_BYTES, type Transport } from "../../kernel/protocol/transport.ts";
import { dial, echo, type Listening, listen, pair, pattern, Recorder } from "./recorder.ts";
import {
  assertSameBytes,
  bounded,
  type ConformanceTest,
  type Strictness,
  TIMEOUT_MS,
  until,
  withCleanUp,
} from "./suite.ts";

/** The transport under test. */
export interface TransportFixture {
  /** Creates the transport for one test. */
  transport(): Transport;
  /** Returns a free address, not a promise. It may have port 0, since the tests dial the listener's `url`. */
  freshUrl(): string;
  /** Addresses that the transport must refuse. Default: the empty string. */
  readonly badUrls?: readonly string[] | undefined;
}

/** A transport with one listener. */
interface Rig extends Listening {
  readonly transport: Transport;
  /** Starts a further listener, which is closed after the test. */
  listen(url: string): Promise<Listening>;
}

/** Adds a test. `prepare` runs inside the listener's `accept`. */
type AddTest = (name: string, body: (rig: Rig) => Promise<void>, prepare?: (accepted: Recorder) => void) => void;

const sizes = [0, 1, 125, 126, 127, 1_000, 65_535, 65_536, 200_000];

export function transportSuite(fixture: TransportFixture, strictness: Strictness): ConformanceTest[] {
  const tests: ConformanceTest[] = [];
  const test: AddTest = (name, body, prepare) => {
    const run = async (): Promise<void> => {
      const transport = fixture.transport();
      const listeners: Listener[] = [];
      const listenAt = async (url: string): Promise<Listening> => {
        const listening = await listen(transport, url, prepare);
        listeners.push(listening.listener);
        return listening;
      };
      await withCleanUp(
        async () => body({ transport, listen: listenAt, ...(await listenAt(fixture.freshUrl())) }),
        () => Promise.all(listeners.map(stop)),
      );
    };
    tests.push({ name, run });
  };
  testFrames(test, strictness);
  testOpening(test);
  testClosing(test, strictness);
  testAddresses(test, strictness, fixture.badUrls ?? [""]);
  testLoad(test);
  return tests;
}

function stop(listener: Listener): Promise<void> {
  return bounded("the listener's close", listener.close());
}

async function refusalOf(listening: Promise<Listening>, code: string): Promise<ViewstampError> {
  const error: unknown = await listening.catch((error: unknown) => error);
  assert.ok(error instanceof ViewstampError, `listen must reject with a ViewstampError whose code is ${code}`);
  assert.equal(error.code, code);
  return error;
}

function testFrames(test: AddTest, strictness: Strictness): void {
  test("carries frames whole and in order, both ways", async (rig) => {
    const [dialer, accepted] = await pair(rig.transport, rig);
    for (const [from, to] of [
      [dialer, accepted],
      [accepted, dialer],
    ] as const) {
      for (const [index, size] of sizes.entries()) from.connection.send(pattern(size, index));
      for (let number = 0; number < 1_000; number++) from.connection.send(pattern(8, number));
      await to.has(sizes.length + 1_000);
      for (const [index, size] of sizes.entries())
        assertSameBytes(to.frames[index], pattern(size, index), `frame ${index}`);
      for (const [number, frame] of to.frames.slice(sizes.length).entries())
        assertSameBytes(frame, pattern(8, number), `frame ${number}`);
    }
  });

  test("carries a frame of the largest size", async (rig) => {
    const frame = pattern(MAX_FRAME_BYTES, 7);
    const [dialer, accepted] = await pair(rig.transport, rig);
    dialer.connection.send(frame);
    await accepted.has(1);
    assertSameBytes(accepted.frames[0], frame, "to the listener");
    accepted.connection.send(frame);
    await dialer.has(1);
    assertSameBytes(dialer.frames[0], frame, "to the dialer");
  });

  test("ends a connection whose frame is too large, and no other", async (rig) => {
    const [other] = await pair(rig.transport, rig);
    for (const sender of [0, 1] as const) {
      const ends = await pair(rig.transport, rig);
      ends[sender].connection.send(new Uint8Array(MAX_FRAME_BYTES + 1));
      const { reason } = await ends[sender].isClosed();
      if (strictness === "builtIn") assert.ok(reason.includes(`${MAX_FRAME_BYTES}`), reason);
      await ends[1 - sender]!.isClosed();
      assert.equal(ends[1 - sender]!.frames.length, 0);
    }
    other.connection.send(pattern(10, 1));
    await rig.taken[0]!.has(1);
  });

  test("sends only the viewed part of a larger buffer", async (rig) => {
    const [dialer, accepted] = await pair(rig.transport, rig);
    const whole = pattern(1_000, 3);
    dialer.connection.send(whole.subarray(100, 200));
    accepted.connection.send(whole.subarray(300, 400));
    await Promise.all([dialer.has(1), accepted.has(1)]);
    assertSameBytes(accepted.frames[0], whole.slice(100, 200), "to the listener");
    assertSameBytes(dialer.frames[0], whole.slice(300, 400), "to the dialer");
  });

  test("gives the receiver frames of its own", async (rig) => {
    const [dialer, accepted] = await pair(rig.transport, rig);
    const frame = pattern(100, 1);
    for (let copy = 0; copy < 3; copy++) dialer.connection.send(frame);
    await accepted.has(3);
    accepted.frames[0]!.fill(0);
    accepted.frames[2]!.fill(255);
    assertSameBytes(accepted.frames[1], pattern(100, 1), "its neighbour");
    assertSameBytes(frame, pattern(100, 1), "the sender's");
  });
}

function testOpening(test: AddTest): void {
  test("drops frames that are sent before the connection opens", async (rig) => {
    const dialer = dial(rig.transport, rig.listener.url);
    dialer.connection.send(pattern(10, 1));
    assert.equal(dialer.connection.queuedBytes, 0);
    await dialer.isOpen();
    dialer.connection.send(pattern(20, 2));
    await until("accepted", () => rig.taken.length === 1);
    await rig.taken[0]!.has(1);
    assertSameBytes(rig.taken[0]!.frames[0], pattern(20, 2), "the first that arrives");
  });

  test(
    "accepts, opens and then receives, also what is sent from inside opened",
    async (rig) => {
      const dialer = new Recorder();
      dialer.onOpened = () => dialer.connection.send(pattern(30, 1));
      dial(rig.transport, rig.listener.url, dialer);
      await dialer.has(1);
      await until("accepted", () => rig.taken.length === 1);
      await rig.taken[0]!.has(1);
      assert.deepEqual(dialer.events, ["opened", "received"]);
      assert.deepEqual(rig.taken[0]!.events, ["opened", "received"]);
      assertSameBytes(dialer.frames[0], pattern(40, 2), "from the listener");
      assertSameBytes(rig.taken[0]!.frames[0], pattern(30, 1), "from the dialer");
    },
    (accepted) => {
      accepted.onOpened = () => accepted.connection.send(pattern(40, 2));
    },
  );

  test("calls no handler from inside dial, send or close", async (rig) => {
    const recorder = new Recorder();
    dial(rig.transport, rig.listener.url, recorder);
    assert.deepEqual(recorder.events, []);
    await recorder.isOpen();
    await until("accepted", () => rig.taken.length === 1);
    recorder.connection.send(pattern(10, 1));
    assert.equal(rig.taken[0]!.frames.length, 0);
    await rig.taken[0]!.has(1);
    recorder.connection.close("done", true);
    assert.deepEqual(recorder.events, ["opened"]);
    assert.equal(rig.taken[0]!.end, undefined);
    await recorder.isClosed();
  });
}

function testClosing(test: AddTest, strictness: Strictness): void {
  test("delivers the queued frames before a graceful close", async (rig) => {
    for (const closer of [0, 1] as const) {
      const ends = await pair(rig.transport, rig);
      const [near, far] = [ends[closer], ends[1 - closer]!];
      for (let number = 0; number < 100; number++) near.connection.send(pattern(10_000, number));
      near.connection.close("enough for today ü");
      near.connection.send(pattern(10, 1));
      const [nearEnd, farEnd] = await Promise.all([near.isClosed(), far.isClosed()]);
      assert.equal(farEnd.refused, false);
      if (strictness === "builtIn") assert.deepEqual(farEnd, { refused: false, reason: "enough for today ü" });
      assert.deepEqual(nearEnd, { refused: false, reason: "enough for today ü" });
      assert.equal(far.frames.length, 100);
      for (const [number, frame] of far.frames.entries())
        assertSameBytes(frame, pattern(10_000, number), `frame ${number}`);
    }
  });

  test("ends both ends at an abrupt close", async (rig) => {
    for (const closer of [0, 1] as const) {
      const ends = await pair(rig.transport, rig);
      ends[closer].connection.close("gone", true);
      assert.deepEqual(await ends[closer].isClosed(), { refused: false, reason: "gone" });
      assert.equal((await ends[1 - closer]!.isClosed()).refused, false);
      for (const end of ends) end.assertOrder();
    }
  });

  test("drops the queue at an abrupt close", async (rig) => {
    const [dialer, accepted] = await pair(rig.transport, rig);
    let sent = 0;
    while (dialer.connection.queuedBytes === 0 && sent++ < 64) dialer.connection.send(new Uint8Array(MAX_FRAME_BYTES));
    for (let more = 0; more < 8; more++) dialer.connection.send(new Uint8Array(MAX_FRAME_BYTES));
    dialer.connection.close("enough", true);
    assert.equal(dialer.connection.queuedBytes, 0);
    await accepted.isClosed();
    assert.ok(accepted.frames.length < sent + 8, `${accepted.frames.length} of ${sent + 8} arrived`);
  });

  test("receives nothing after its own close, and ends once", async (rig) => {
    for (const abrupt of [false, true]) {
      const [dialer, accepted] = await pair(rig.transport, rig);
      dialer.onReceived = () => accepted.connection.send(pattern(1_000, 1));
      for (let number = 0; number < 50; number++) accepted.connection.send(pattern(1_000, number));
      await dialer.has(10);
      dialer.connection.close("first", abrupt);
      const atClose = dialer.frames.length;
      dialer.connection.close("second", abrupt);
      await Promise.all([dialer.isClosed(), accepted.isClosed()]);
      dialer.connection.close("third", true);
      dialer.connection.send(pattern(10, 1));
      accepted.connection.send(pattern(10, 1));
      accepted.connection.close("fourth");
      await pair(rig.transport, rig);
      assert.equal(dialer.frames.length, atClose);
      assert.equal(dialer.end?.reason, "first");
      assert.equal(dialer.connection.queuedBytes + accepted.connection.queuedBytes, 0);
      dialer.assertOrder();
      accepted.assertOrder();
    }
  });

  test("may be closed from inside every call of its handler", async (rig) => {
    const inOpened = new Recorder();
    inOpened.onOpened = () => inOpened.connection.close("in opened", true);
    assert.equal((await dial(rig.transport, rig.listener.url, inOpened).isClosed()).reason, "in opened");
    inOpened.assertOrder();
    const [dialer, accepted] = await pair(rig.transport, rig);
    accepted.onReceived = () => accepted.connection.close("in received");
    for (let number = 0; number < 5; number++) dialer.connection.send(pattern(10, number));
    const { reason } = await dialer.isClosed();
    if (strictness === "builtIn") assert.equal(reason, "in received");
    await accepted.isClosed();
    assert.equal(accepted.frames.length, 1);
    accepted.assertOrder();
  });

  test(
    "may be closed from inside accept",
    async (rig) => {
      const dialer = dial(rig.transport, rig.listener.url);
      assert.equal((await dialer.isClosed()).refused, false);
      assert.deepEqual(await rig.taken[0]!.isClosed(), { refused: false, reason: "not now" });
      assert.deepEqual(rig.taken[0]!.events, ["closed"]);
      dialer.assertOrder();
    },
    (accepted) => accepted.connection.close("not now"),
  );

  test("ends both ends once when both close together", async (rig) => {
    const ends = await pair(rig.transport, rig);
    for (const end of ends) end.connection.close("both");
    await Promise.all(ends.map((end) => end.isClosed()));
    await pair(rig.transport, rig);
    for (const end of ends) end.assertOrder();
  });

  test("ends a dial that is closed before it opens", async (rig) => {
    for (const abrupt of [false, true]) {
      const dialer = dial(rig.transport, rig.listener.url);
      dialer.connection.close("changed my mind", abrupt);
      assert.deepEqual(await dialer.isClosed(), { refused: false, reason: "changed my mind" });
      const [fence] = await pair(rig.transport, rig);
      assert.deepEqual(dialer.events, ["closed"]);
      fence.connection.close("done");
      await until("the end of every accepted connection", () => rig.taken.every(({ end }) => end !== undefined));
    }
  });
}

function testAddresses(test: AddTest, strictness: Strictness, badUrls: readonly string[]): void {
  test("listens at an address that has a host", async ({ listener: { url } }) => {
    assert.match(url, /:\/\/[^/?#]/, `a node needs an address with a host, as in unix://localhost/run/a, not ${url}`);
  });

  test("reports a dial as refused while nothing listens", async (rig) => {
    const { url } = rig.listener;
    await stop(rig.listener);
    const early = dial(rig.transport, url);
    assert.equal((await early.isClosed()).refused, true);
    assert.equal(rig.transport.refusal?.(url), undefined);
    assert.deepEqual(early.events, ["closed"]);
    const again = await rig.listen(url);
    assert.equal(again.listener.url, url);
    await pair(rig.transport, again);
  });

  test("ends a dial to a bad address, and refuses to listen there", async (rig) => {
    for (const url of badUrls) {
      const dialer = dial(rig.transport, url);
      const { refused, reason } = await dialer.isClosed();
      assert.equal(refused, false, url);
      assert.deepEqual(dialer.events, ["closed"]);
      const error = await refusalOf(rig.listen(url), "InvalidOptions");
      if (rig.transport.refusal !== undefined) assert.ok(rig.transport.refusal(url), `refusal accepts "${url}"`);
      if (strictness === "contract") continue;
      assert.match(reason, /not an address/);
      assert.equal(rig.transport.refusal?.(url), reason);
      assert.ok(error.message.includes(url), error.message);
    }
  });

  test("refuses an address that is in use, and leaves its listener alone", async (rig) => {
    const { url } = rig.listener;
    const error = await refusalOf(rig.listen(url), "AddressInUse");
    await pair(rig.transport, rig);
    if (strictness === "contract") return;
    assert.ok(error.message.includes(url), error.message);
    assert.deepEqual(error.data, { url });
  });

  test("frees the address and ends every connection when its listener closes", async (rig) => {
    const { url } = rig.listener;
    const pairs = [];
    for (let number = 0; number < 5; number++) pairs.push(await pair(rig.transport, rig));
    await Promise.all([stop(rig.listener), stop(rig.listener)]);
    for (const [, accepted] of pairs) {
      assert.ok(accepted.end, "the listener's close resolved before its connections had ended");
      if (strictness === "builtIn") assert.equal(accepted.end.reason, "the listener was closed");
    }
    const again = await rig.listen(url);
    for (const [dialer] of pairs) assert.equal((await dialer.isClosed()).refused, false);
    for (const end of pairs.flat()) end.assertOrder();
    await stop(rig.listener);
    await pair(rig.transport, again);
  });
}

function testLoad(test: AddTest): void {
  test(
    "isolates many connections from each other",
    async (rig) => {
      // One thread does both ends of every handshake, which can outlast a transport's default limit.
      const slowToTimeOut = (): Recorder => Object.assign(new Recorder(), { dialTimeoutMs: TIMEOUT_MS });
      const dialers = Array.from({ length: 64 }, () => dial(rig.transport, rig.listener.url, slowToTimeOut()));
      await Promise.all(dialers.map((dialer) => dialer.isOpen()));
      for (let number = 0; number < 10; number++) {
        for (const [index, dialer] of dialers.entries()) dialer.connection.send(pattern(100 + index, number));
      }
      await Promise.all(dialers.map((dialer) => dialer.has(10)));
      dialers.forEach((dialer, index) => {
        for (const [number, frame] of dialer.frames.entries())
          assertSameBytes(frame, pattern(100 + index, number), `connection ${index}`);
      });
      for (const dialer of dialers) dialer.connection.close("done");
      await Promise.all(dialers.map((dialer) => dialer.isClosed()));
    },
    echo,
  );

  test("counts waiting frames in queuedBytes until they are sent", async (rig) => {
    for (const sender of [0, 1] as const) {
      const ends = await pair(rig.transport, rig);
      const [near, far] = [ends[sender], ends[1 - sender]!];
      let sent = 0;
      while (near.connection.queuedBytes === 0 && sent < 64) {
        near.connection.send(pattern(MAX_FRAME_BYTES, sent++));
      }
      const first = near.connection.queuedBytes;
      assert.ok(first > 0, "queuedBytes stays 0");
      for (let more = 0; more < 16; more++) near.connection.send(pattern(MAX_FRAME_BYTES, sent++));
      // A network takes a little more when it is asked again.
      assert.ok(
        near.connection.queuedBytes >= first + 8 * MAX_FRAME_BYTES,
        "queuedBytes does not grow by what is sent",
      );
      await far.has(sent);
      await until("an empty queue", () => near.connection.queuedBytes === 0);
      assertSameBytes(far.frames.at(-1), pattern(MAX_FRAME_BYTES, sent - 1), "the last");
      near.connection.close("done");
    }
  });
}
