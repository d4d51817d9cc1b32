// The core treats a machine as its service says, whatever its name.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { refuseCalls } from "../../../src/kernel/client/last-writes.ts";
import type { ClientService } from "../../../src/kernel/client/service.ts";
import { sessionUseOf } from "../../../src/kernel/client/session/holds.ts";
import { outcomeOf } from "../../../src/kernel/client/session/outcome.ts";
import { encodeReply } from "../../../src/kernel/protocol/calls.ts";
import { ScriptedCluster, watch } from "./scripted-cluster.ts";

const seats: ClientService = {
  name: "seats",
  sessionUse: (command) => (command === "take" ? "bound" : undefined),
  isOwnCommand: (command) => command === "take",
  worksWhileClosing: true,
  sessionLoss: "Its seats are free",
};

function start() {
  const world = new ScriptedCluster();
  const node = world.node("a");
  node.follow(node, 1);
  return { world, core: world.client({ services: [seats] }) };
}

test("only a service that works while closing passes once the client refuses calls", async () => {
  const { world, core } = start();
  refuseCalls(core);
  const calls = ["seats", "locks", "m"].map((machine) => watch(core.execute(machine, "take", 1)));
  await world.settle();
  assert.equal(
    calls.map(({ code }) => code),
    [undefined, "Closed", "Closed"],
  );
  assert.is(core.session === undefined, false);
});

test("close does not wait for a service's own commands", () => {
  const { core } = start();
  watch(core.execute("seats", "take", 1));
  assert.is(core.writes?.areOpen, false);
  watch(core.execute("seats", "rename", 1));
  assert.is(core.writes?.areOpen, true);
});

for (const isHolding of [true, false])
  test(`an ended session's error says what may have run, ${isHolding ? "and" : "but not"} what is lost`, async () => {
    const { world, core } = start();
    const opening = core.openSession();
    await world.settle();
    const { id, ttlMs } = await opening;
    if (isHolding) core.holds.begin();
    core.onSession(() => isHolding && core.holds.end());
    world.nodes.values().next().value.answer = () => [];
    const sent = watch(core.execute("m", "put", 1, { timeoutMs: Infinity }));
    await world.clock.advance(ttlMs);
    const unsent = watch(core.execute("m", "put", 1, { session: id }));
    await world.settle();
    const loss = isHolding ? ". Its seats are free" : "";
    assert.match(sent.error.message, `in time${loss}. The command may have run; the next command`);
    assert.match(unsent.error.message, `was sent${loss}. The command has not run; the next command`);
  });

test("a service's machine gets no advice for authors", () => {
  const failing = (name: string) => () => {
    const text = `the cluster runs version 1 of machine "${name}", this call is of version 2: wait`;
    const body = encodeReply({ type: "failed", code: "WrongMachine", text });
    outcomeOf("call", body, true, undefined, [seats], { name, version: 2 });
  };
  assert.throws(failing("seats"), /the cluster upgrades once every member/);
  assert.throws(failing("seats2"), /client\.lowestVersion/);
});

test("the definition decides the use of the session where the service does not", () => {
  const [plain, holding] = [{ init() {} }, { init() {}, sessionEnded() {} }];
  assert.is(sessionUseOf(seats, plain, "take", 1), "bound");
  assert.equal(
    [plain, holding, undefined].map((machine) => sessionUseOf(seats, machine, "rename", 1)),
    ["none", "holds", "holds"],
  );
});

test.run();
