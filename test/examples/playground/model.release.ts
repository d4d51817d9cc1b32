// The playground without its page, on virtual time. The visitor checks every statement of every report.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { installClock, probe } from "./probe.ts";
import { falsehoods } from "./reference.ts";
import { generatedVisits, Visitor } from "./visit.ts";

let visitor: Visitor;

test.before(async () => {
  const clock = installClock();
  const { Playground } = await import("../../../examples/playground/playground.ts");
  const playground = new Playground();
  visitor = new Visitor({ press: (_, action) => playground.perform(action), look: probe(playground, clock) });
});

const ready = () => visitor.until("the scene is ready", ({ guide }) => guide.isReady);
const serving = () => visitor.until("the cluster serves", ({ outlook }) => outlook.label === "Serving");
const stepsOf = ({ steps }) => steps.map(({ text }) => text).join("\n");

async function start(button = "Start over"): Promise<void> {
  await visitor.press(button);
  await serving();
  await visitor.wait(500);
}

async function next(): Promise<string> {
  await visitor.press(visitor.report.guide.button);
  await ready();
  return visitor.report.guide.text;
}

test("three kills act at once, and leave no majority and no new view", async () => {
  await start();
  await visitor.press("Kill a", "Kill b", "Kill c");
  await visitor.wait(3000);
  const { outlook, nodes, views } = visitor.report;
  assert.equal(outlook, { label: "Stopped", text: "2 of 5 nodes are left, and a new view needs 3." });
  assert.equal(nodes[3].badges, ["backup", "no majority"]);
  assert.equal(
    views.map(({ title }) => title),
    ["not decided", "a b c d e, led by a (dead)"],
  );
});

test("five nodes that are cut off make no progress", async () => {
  await start();
  await visitor.press(..."abcde".split("").map((id) => `Cut off ${id}`));
  const { commit } = visitor.world.statuses.a;
  await visitor.wait(5000);
  assert.is(visitor.report.outlook.text, "No two nodes reach each other, and a new view needs 3.");
  assert.equal([visitor.world.newest.vid, visitor.world.statuses.a.commit], [1, commit]);
});

test("a failover scene says why it cannot go on, and goes on after a repair", async () => {
  await start("A failover");
  await visitor.press("Kill d", "Kill e");
  await ready();
  await visitor.press("Kill the primary");
  assert.is(
    visitor.report.guide.text,
    "The scene cannot go on, because 2 of 5 nodes are left, and a new view needs 3.",
  );
  await visitor.press("Restart d");
  await ready();
  assert.match(visitor.report.views.map(({ text }) => text).join(), /so all stay, and node . leads as the proposer/);
  assert.match(await next(), /Node a is a member/);
  await visitor.press("Kill b");
  assert.is(visitor.report.guide.scene, undefined);
});

test("a partition scene notices that the visitor has healed it too early", async () => {
  await start("A partition");
  await visitor.press(visitor.report.guide.button, "Heal");
  assert.is(visitor.report.guide.text, "The scene cannot go on, because node a is in touch with a majority.");
});

test("a ballot adopts the value of a proposer that has died", async () => {
  await start();
  await visitor.press("Kill a");
  await visitor.until(
    "c accepts",
    ({ views }) => views[0].ballots[0]?.lines.some((line) => /Accepted: b, c/.test(line)),
    10,
  );
  await visitor.press("Kill b");
  await serving();
  const { title, ballots } = visitor.report.views.find(({ vid }) => vid === 2);
  assert.is(title, "b c d e, led by b");
  assert.match(ballots.find(({ isWinner }) => isWinner).lines.join(), "Adopted from ballot (1, b)");
});

test("a request shows its viewstamp, each acknowledgement, the execution and the reply", async () => {
  await start();
  await visitor.wait(2000);
  await visitor.press("Follow the latest release");
  await visitor.wait(500);
  const { request } = visitor.report;
  assert.match(request.text, /viewstamp 1\.\d+\. Logged by a, b, c, d and e\. Executed by a, b, c, d and e\./);
  assert.match(
    stepsOf(request),
    /sends release.*logs it as(.*acknowledges){4}.*executed.*grants the lock.*reply reaches/s,
  );
});

test("a request that a cut-off primary has logged gets another viewstamp", async () => {
  await start();
  await visitor.press("Partition", "Move clients");
  await visitor.wait(1200);
  await visitor.press("Follow the latest release", "Move clients");
  await visitor.until("the reply", ({ request }) => /reply reaches/.test(stepsOf(request)));
  assert.match(stepsOf(visitor.report.request), /a logs it as 1\..*c logs it as 2\./s);
});

test("a returning node drops the entry of a request that a newer view lacks", async () => {
  await start();
  await visitor.press("Partition", "Move clients");
  await visitor.wait(1200);
  await visitor.press("Follow the latest release", "Pause ann", "Pause bob", "Pause cy");
  await visitor.until("view 2", () => visitor.world.newest.vid === 2);
  await visitor.press("Heal");
  await visitor.until("the entry is dropped", ({ request }) => /Logged by no node/.test(request.text));
  assert.match(stepsOf(visitor.report.request), /a drops 1\./);
});

test("a primary that restarts at once leads a new view, and the scene notices", async () => {
  await start("A failover");
  await visitor.press("Kill the primary", "Restart a");
  assert.match(visitor.report.outlook.text, "Node a has restarted");
  await serving();
  assert.match(visitor.report.views[0].text, "Node a restarted");
  assert.is(visitor.report.guide.text, "The scene cannot go on, because node a is the primary again.");
});

test("a scene names each obstacle that keeps a paused holder from being overtaken", async () => {
  await start("A paused lock holder");
  await ready();
  await visitor.until("a holder", ({ clients }) => clients.some(({ text }) => text.startsWith("has")));
  await visitor.press("Pause the holder");
  const {
    true: [holder],
    false: others,
  } = Object.groupBy(visitor.report.clients, ({ isPaused }) => String(isPaused));
  for (const [buttons, obstacle] of [
    [[`Resume ${holder.name}`], "no holder is paused"],
    [[holder, ...others].map(({ name }) => `Stop ${name}`), "every client is paused or stopped"],
    [["Move clients"], "the clients cannot reach the majority"],
  ]) {
    await visitor.press(...buttons);
    assert.is(visitor.report.guide.text, `The scene cannot go on, because ${obstacle}.`);
  }
});

test("a cached lock's revocation can be followed", async () => {
  await start("A cached lock");
  await ready();
  assert.match(await next(), /passed to bob.*revoke/);
  assert.match(
    stepsOf(visitor.report.revocation),
    /revoke to ann.*reaches ann.*release of ann.*granted to bob.*reaches bob/s,
  );
});

test("the reference rejects a report of another state, and an unknown sentence", async () => {
  await start();
  const { report, world } = visitor;
  assert.equal(falsehoods({ ...report, network: { ...report.network, text: "All is well." } }, world), ["All is well"]);
  await visitor.press("Kill a");
  assert.match(falsehoods(report, visitor.world).join(), /the outlook shows "Serving".*Orders the requests/);
});

test("every statement is true in generated visits", async () => {
  for (const visit of await generatedVisits(20)) await visitor.play(visit);
});

test.run();
