// Commands reach the core no faster than it commits them.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Intake } from "../../../../src/kernel/replica/net/intake.ts";
import { Stage, visit } from "../stories.ts";

const session = { vid: 1, seqno: 1 };
const request = (number: number, bytes = 0) =>
  ({ type: "request", session, number, acknowledgedThrough: 0, skip: false, body: new Uint8Array(bytes) }) as const;

function intakeWith({ maxPerIteration = 100, maxBacklog = 100, maxBytes = 1e6, saving = undefined }) {
  const core = { backlog: 0, passed: [] as string[], wantsTurn: false };
  const deferred: (() => void)[] = [];
  const intake = new Intake({
    maxPerIteration,
    maxBacklog,
    maxBytes,
    saving,
    backlog: () => core.backlog,
    accept: (event) => {
      core.backlog++;
      if (event.type === "client" && event.message.type === "request")
        core.passed.push(`${event.client}.${event.message.number}`);
    },
    scheduleFlush: () => {
      core.wantsTurn = true;
    },
    nextIteration: (callback) => deferred.push(callback),
  });
  const offer = (client: number, ...numbers: number[]) => numbers.map((one) => intake.offer(client, request(one)));
  /** Returns the commands that the next turn begins with. */
  const nextIteration = () => {
    core.passed = [];
    core.wantsTurn = false;
    intake.iterationEnded();
    for (const callback of deferred.splice(0)) callback();
    return core.passed;
  };
  return { intake, core, offer, nextIteration };
}

test("beyond a burst, commands keep pace with a snapshot until it is saved", () => {
  let isSaving = true;
  const { intake, core, nextIteration } = intakeWith({ saving: { isUnderWay: () => isSaving, burstBytes: 1500 } });
  for (const number of [1, 2, 3, 4, 5]) intake.offer(1, request(number, 1000));
  assert.equal(core.passed, ["1.1", "1.2"]);
  assert.equal(nextIteration(), []);
  intake.snapshotAdvanced(16_000);
  assert.ok(core.wantsTurn);
  assert.equal(nextIteration(), ["1.3"]);
  isSaving = false;
  assert.equal(nextIteration(), ["1.4", "1.5"]);
});

test("a burst is spread over event-loop iterations, in each client's order, and does not delay a quiet client", () => {
  const { core, offer, nextIteration } = intakeWith({ maxPerIteration: 2 });
  offer(1, 1, 2, 3, 4, 5);
  offer(2, 1);
  assert.equal([core.passed, core.wantsTurn], [["1.1", "1.2"], true]);
  assert.equal([nextIteration(), core.wantsTurn], [["1.3", "2.1"], true]);
  assert.equal(nextIteration(), ["1.4", "1.5"]);
  assert.equal([nextIteration(), core.wantsTurn], [[], false]);
});

test("commands wait for the backlog without spinning, and a later one does not overtake them", () => {
  const { core, offer, nextIteration } = intakeWith({ maxBacklog: 2 });
  offer(1, 1, 2, 3);
  assert.equal([nextIteration(), core.wantsTurn], [[], false]);
  core.backlog = 0;
  offer(1, 4);
  assert.equal(core.passed, []);
  assert.equal(nextIteration(), ["1.3", "1.4"]);
});

test("waiting commands take bounded memory, which a client that leaves gives back", () => {
  const { intake, core, offer, nextIteration } = intakeWith({ maxBacklog: 1, maxBytes: 600 });
  assert.equal(offer(1, 1, 2, 3, 4), [true, true, true, false]);
  intake.clientGone(1);
  assert.equal(offer(2, 1, 2, 3), [true, true, false]);
  core.backlog = 0;
  assert.equal(nextIteration(), ["2.1"]);
});

test("a command of any size may wait if no other does", () => {
  const { intake, offer } = intakeWith({ maxBacklog: 1, maxBytes: 600 });
  offer(1, 1);
  assert.ok(intake.offer(1, request(2, 1000)));
});

test("a node passes a keep-alive ahead of waiting commands, but not the end of their session", async () => {
  const stage = new Stage();
  await stage.start();
  const client = await visit(stage);
  const seen = () => stage.core.of("client").map(({ message }) => message.type);
  Object.assign(stage.core, { backlog: 1e6 });
  client.send(request(1), { type: "end", xid: 3, session }, { type: "keepAlive", xid: 1, session });
  await stage.clock.advance(5);
  assert.equal(seen(), ["keepAlive"]);
  Object.assign(stage.core, { backlog: 0 });
  client.ask(2);
  await stage.clock.advance(5);
  assert.equal(seen(), ["keepAlive", "askStatus", "request", "end"]);
});

test.run();
