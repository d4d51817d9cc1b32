// The law: a slow handler stops the cluster for about its own time, once, and only slow code is ever refused.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { reasonsToWait } from "../../../../src/cli/commands/status.ts";
import { ClientLink } from "../../../../src/kernel/client/connection/link.ts";
import { liveQuery } from "../../../../src/kernel/client/live.ts";
import { parseSessionId } from "../../../../src/kernel/protocol/session.ts";
import { nodeAnswer, reportOf } from "../../../../src/services/app/cluster-report.ts";
import { sample } from "../../../harness/seeds.ts";
import { slowStage } from "./slow-stage.ts";

const SEEDS = Number(process.env["VIEWSTAMP_SCENARIO_SEEDS"] ?? sample(1, 3));
const REFUSAL = /^MachineFailed: shop\.report: the query is too slow: it took \d+ ms/;
const outcomeOf = (call: Promise<unknown>) => call.then(String, (error) => `${error.code}: ${error.message}`);

/** The cluster must end whole, with the bystander's session. */
function generated(title: string, sizes: number[], script): void {
  test(title, async () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const nodes = sizes[seed % sizes.length];
      const rig = await slowStage(seed, nodes);
      const ms = rig.stage.random.integer(800, 3500);
      try {
        await script({ ...rig, nodes, ms });
        await rig.stage.passes(ms + 1000);
        await rig.stage.writableView(rig.stage.ids, { withinMs: 20_000 });
        assert.ok(rig.keptSession(), "the session survives");
      } catch (error) {
        throw new Error(`seed ${seed}, ${nodes} nodes, ${ms} ms, ran on ${rig.seen.runs}: ${error.message}`);
      }
    }
  });
}

generated("a slow query is answered after its own time", [1, 3, 5], async ({ stage, seen, core, nodes, ms }) => {
  assert.is(await stage.within("the answer", core.ask("shop", "report", { ms }), ms + 200), 0);
  await stage.passes(2 * ms);
  assert.ok(seen.runs.length <= (nodes + 1) / 2, "it blocks at most a majority");
  assert.match(seen.warnings[0], /^query "report" of machine "shop" blocked this node for \d+ ms.*read in pages/);
});

generated("a repeated slow query is refused, and other inputs are not", [3], async ({ stage, seen, core, ms }) => {
  const ask = (ms: number) => stage.within("the outcome", outcomeOf(core.ask("shop", "report", { ms })), 10_000);
  for (let call = 0; call < 4; call++) await ask(ms);
  assert.match(await ask(ms), REFUSAL);
  assert.ok(seen.runs.length <= 3, "it is not run again");
  assert.is(await ask(0), "0");
});

generated(
  "slow inputs with fast runs between them ban no other input",
  [3, 5],
  async ({ stage, core, bystander, ms }) => {
    for (let tag = 0; tag < 6; tag++) {
      await stage.within("the outcome", outcomeOf(core.ask("shop", "report", { ms, tag })), 20_000);
      for (let call = 0; call < 10; call++) {
        assert.is(await stage.within("a fast run", bystander.core.ask("shop", "report", { ms: 0 }), 20_000), 0);
        await stage.passes(100);
      }
    }
  },
);

for (const othersAsk of ["meanwhile", "afterwards"])
  generated(
    `a query that is slow for one subject is refused only to it, if others ask ${othersAsk}`,
    [3],
    async (rig) => {
      const { stage, seen, core, ms } = rig;
      const ask = (subject: string) =>
        stage.within("the outcome", outcomeOf(core.ask("shop", "mine", { ms }, { subject })), 20_000);
      for (let call = 0; call < 4; call++) {
        await ask("large");
        await stage.passes(ms + 1000);
        if (othersAsk === "meanwhile") assert.is(await ask("small"), "0");
      }
      assert.match(await ask("large"), /too slow/);
      assert.ok(seen.runs.length <= 3, "it is not run again");
      assert.is(await ask("small"), "0");
      const first = (subject: string) =>
        outcomeOf(
          liveQuery(core, "shop", "mine", { ms }, { subject })
            .next()
            .then(({ value }) => value),
        );
      const [large, small] = await stage.within("the results", Promise.all([first("large"), first("small")]));
      assert.match(large, /too slow/);
      assert.is(small, "0");
    },
  );

generated("a slow query that ignores its subject is refused to every subject", [3], async (rig) => {
  const { stage, seen, core, ms } = rig;
  let outcome = "";
  for (let user = 0; user < 5; user++)
    outcome = await stage.within(
      "the outcome",
      outcomeOf(core.ask("shop", "report", { ms }, { subject: `u${user}` })),
      10_000,
    );
  assert.match(outcome, /too slow.*this input/);
  assert.ok(seen.runs.length <= 3, "it is not run again");
});

generated("three slow pages in a row refuse other inputs only briefly", [3, 5], async ({ stage, core, ms }) => {
  const ask = (input) => stage.within("the outcome", outcomeOf(core.ask("shop", "report", input)), 20_000);
  for (let tag = 0; tag < 3; tag++) {
    await ask({ ms, tag });
    await stage.passes(ms + 1000);
  }
  await stage.passes(3 * ms);
  assert.is(await ask({ ms: 0 }), "0");
});

generated("a query that stays slow with new inputs is tried ever more rarely", [3], async ({ stage, core, ms }) => {
  let answers = 0;
  for (let tag = 0; tag < 30; tag++) {
    const outcome = await stage.within("the outcome", outcomeOf(core.ask("shop", "report", { ms, tag })), 20_000);
    if (!REFUSAL.test(outcome)) answers++;
    await stage.passes(3000);
  }
  assert.ok(answers > 3 && answers <= 5, `${answers} answers`);
});

generated("a slow live query ends with an error that names it", [3, 5], async ({ stage, seen, core, nodes, ms }) => {
  const follow = async () => {
    for await (const _ of liveQuery(core, "shop", "report", { ms })) await core.execute("shop", "add", { ms: 0 });
  };
  assert.match(await stage.within("the error", outcomeOf(follow()), 2 * ms + 2000), REFUSAL);
  assert.ok(seen.runs.length <= nodes, "it is not run again");
});

generated("a polled local query, as of the dashboard, is refused", [3], async ({ stage, seen, core, ms }) => {
  let outcome = "";
  for (let poll = 0; poll < 4; poll++) {
    const call = core.ask("shop", "report", { ms }, { consistency: "local" });
    outcome = await stage.within("the outcome", outcomeOf(call), 10_000);
    await stage.passes(1000);
  }
  assert.match(outcome, REFUSAL);
  assert.ok(seen.runs.length <= 3, "it is not run again");
});

generated("primaries that are paused inside a fast query stay invisible", [3, 5], async ({ stage, seen, core, ms }) => {
  for (let round = 0; round < 4; round++) {
    const { vid } = stage.newest;
    seen.stallMs = ms;
    assert.is(await stage.within("the answer", core.ask("shop", "report", { ms: 0, tag: Math.max(1, round) })), 0);
    await stage.passes(ms);
    assert.ok((await stage.writableView(stage.ids, { withinMs: 20_000 })).vid > vid);
    assert.is(await stage.within("the answer", core.ask("shop", "report", { ms: 0 })), 0);
  }
});

for (const [name, warning] of [
  ["add", 'command "add"'],
  ["plan", "tick"],
]) {
  generated(`each node runs a slow ${warning} once`, [1, 3, 5], async ({ stage, seen, core, ms }) => {
    await stage.within("the reply", core.execute("shop", name, { ms }), ms + 1000);
    await stage.passes(2 * ms + 3000);
    assert.ok(stage.newest.vid <= 3, "only the first primary leaves the view");
    assert.is(seen.runs.sort().join(""), stage.ids);
    assert.match(seen.warnings[0], `${warning} of machine "shop" blocked this node for ${ms} ms`);
  });
}

generated("a query that is slow with every input is refused with every input", [3], async ({ stage, seen, core }) => {
  const calls = Array.from({ length: 8 }, (_, tag) => outcomeOf(core.ask("shop", "report", { ms: 1000, tag })));
  assert.match((await stage.within("the outcomes", Promise.all(calls), 10_000)).at(-1), /too slow.*every input/);
  assert.ok(seen.runs.length <= 7, "it is not run again");
});

generated("a slow tick that throws is not repeated at once", [1, 3], async ({ stage, seen, core, ms }) => {
  await stage.within("a key that will need a tick", core.execute("kv", "put", { key: "k", value: "v", ttlMs: 4 * ms }));
  await stage.within("the reply", core.execute("shop", "planBroken", { ms }));
  await stage.passes(8 * ms);
  assert.is(seen.runs.sort().join(""), stage.ids);
});

generated("queries that are too slow only together unseat no primary", [3], async ({ stage, seen, core }) => {
  const calls = Array.from({ length: 16 }, (_, tag) => core.ask("shop", "report", { ms: 220, tag }));
  await stage.within("the answers", Promise.all(calls), 5000);
  assert.equal([seen.runs.length, stage.newest.vid, seen.warnings], [16, 1, []]);
});

test("a successor that replays for longer than a TTL renews the open sessions, and no others", async () => {
  const { stage, core, keptSession } = await slowStage(1, 3);
  const [ended, late] = [stage.visitor().core, stage.visitor().core];
  const endedId = parseSessionId((await stage.within("a session", ended.openSession())).id);
  for (let call = 0; call < 200; call++) await stage.within("a reply", core.execute("shop", "add", { ms: 80 }));
  const { id } = await stage.within("a session", late.openSession());
  await stage.within("its end", ended.close());
  stage.kill(stage.ids);
  stage.restart(stage.ids);
  await stage.passes(5000);

  const primary = stage.node(stage.newest.primary);
  const lateId = parseSessionId(id);
  const sessions = [lateId, endedId, { ...lateId, vid: lateId.vid + 1 }, { ...lateId, seqno: lateId.seqno - 1 }];
  const answers = [];
  const options = { url: primary.url, greeting: {}, helloMs: 5000, silenceMs: 5000 };
  new ClientLink(stage.cluster.network.transport(core.environment), core.environment, options, {
    welcomed(link) {
      for (const [at, session] of sessions.entries()) link.send({ type: "keepAlive", xid: at + 1, session });
    },
    received: (_, { xid, type }) => xid > 0 && (answers[xid - 1] = type),
    ended() {},
  });
  await stage.passes(6000);
  assert.is(primary.core.activeVid, undefined, "the replay goes on");
  assert.equal(answers, ["keptAlive", "declined", "declined", "declined"]);
  await stage.writableView(stage.ids, { withinMs: 20_000 });
  assert.equal([keptSession(), late.session?.id], [true, id]);
});

test("status has a problem that --wait passes over, and it ends with the refusal after ten minutes", async () => {
  const { stage, core } = await slowStage(1, 3);
  const ask = () => stage.within("the outcome", outcomeOf(core.ask("shop", "report", { ms: 1500 })));
  const report = async () => {
    const statuses = await stage.within(
      "status",
      Promise.all(stage.cluster.nodes.map((node) => node.replica.status())),
    );
    return reportOf(statuses.map((status) => nodeAnswer({ url: "", status }, status.id)));
  };
  await ask();
  await stage.passes(5000);
  assert.match(await ask(), REFUSAL);
  assert.match((await report()).problems[0], 'a: query "report" of machine "shop" blocked this node for 1500 ms');
  assert.equal(reasonsToWait(await report()), []);
  await stage.passes(620_000);
  assert.equal((await report()).problems, []);
  assert.is(await ask(), "0");
});

test.run();
