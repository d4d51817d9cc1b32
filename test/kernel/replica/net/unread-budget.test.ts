// All clients together may leave only so many bytes unread.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { UnreadBudget } from "../../../../src/kernel/replica/net/unread-budget.ts";
import { Stage, visit } from "../stories.ts";

function setUp() {
  const clock = { at: 0, now: () => clock.at };
  const budget = new UnreadBudget(1000, clock);
  const cut: number[] = [];
  const queue = (bytes: number) => {
    const reader = { queuedBytes: bytes, cutOff: () => void cut.push(bytes) };
    budget.grew(reader);
    return reader;
  };
  return { clock, budget, cut, queue };
}

test("above half of the budget long answers are refused, until the queues drain", () => {
  const { clock, budget, cut, queue } = setUp();
  const readers = [queue(300), queue(300)];
  assert.not(budget.hasCapacity());
  readers[0]!.queuedBytes = 0;
  clock.at += 10;
  assert.ok(budget.hasCapacity());
  assert.equal(cut, []);
});

test("above the budget the fullest connections are closed", () => {
  const { cut, queue } = setUp();
  for (const bytes of [100, 600, 200, 150]) queue(bytes);
  assert.equal(cut, [600]);
});

test("connections that never read cannot keep long answers from the others", () => {
  const { clock, budget, cut, queue } = setUp();
  for (const bytes of [200, 210, 220]) queue(bytes);
  clock.at += 5001;
  assert.ok(budget.hasCapacity());
  assert.equal(cut, [220]);
});

test("many clients that each ask for one long answer get no more than half of the budget at once", async () => {
  const stage = new Stage();
  await stage.start({}, { maxUnreadBytes: 2 ** 20 });
  const clients = [];
  for (let count = 0; count < 20; count++) clients.push(await visit(stage));
  const message = { type: "answer", xid: 1, body: new Uint8Array(100_000) } as const;
  stage.core.answer = (event) =>
    event.type === "client" ? clients.map((_, at) => ({ type: "answer", client: at + 1, message, after: 0 })) : [];
  clients[0]!.ask(1);
  await stage.clock.advance(5);
  const types = clients.map((client) => client.said().at(-1)?.type);
  assert.equal(types, [...Array(6).fill("answer"), ...Array(14).fill("declined")]);
  assert.equal(stage.of("cutOff"), []);
});

test("a cut may exceed its client's share, and beyond the budget its member and its turn are refused", async () => {
  const stage = new Stage();
  await stage.start({}, { maxUnreadBytes: 2 ** 20 });
  const client = await visit(stage);
  for (let count = 0; count < 9; count++) await visit(stage);
  const members = [1, 2, 3, 4, 5, 6, 7];
  const body = new Uint8Array(100_000);
  const cut = [
    ...members.map((member) => ({ type: "streamed", xid: 8, member, number: 0, body })),
    { type: "reached", xid: 8, number: 0, isWhole: true },
  ];
  const withdrawn = [];
  stage.core.answer = ({ message }) => {
    if (message?.type === "unsubscribe") withdrawn.push(message.xid);
    return message?.type === "advance" ? cut.map((one) => ({ type: "answer", client: 1, message: one, after: 0 })) : [];
  };
  const joins = members.map((xid) => ({ type: "subscribe", xid, known: "", body: new Uint8Array(1), isMember: true }));
  client.send(...joins, { type: "advance", xid: 8, bytes: 0 });
  await stage.clock.advance(5);
  const said = client.said().flatMap(({ type, xid, member }) => (type === "news" ? [] : `${type} ${member ?? xid}`));
  assert.equal(said, [...members.slice(0, 6).map((member) => `streamed ${member}`), "declined 7", "declined 8"]);
  assert.equal(withdrawn, [7]);
});

test.run();
