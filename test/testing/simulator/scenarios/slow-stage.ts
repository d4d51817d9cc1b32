// A stage whose machine has handlers that block their node, in simulated time.

import * as v from "valibot";
import { startCore } from "../../../../src/kernel/client/core.ts";
import { command, defineMachine, query } from "../../../../src/kernel/machine/definitions/define.ts";
import { replicated } from "../../../../src/kernel/machine/replicated.ts";
import { CLIENT_SERVICES } from "../../../../src/services/app/services.ts";
import { withSystem } from "../../../../src/services/assembly/machines.ts";
import { kv } from "../../../../src/services/kv/machine.ts";
import { tally } from "../../../harness/tally.ts";
import { Stage } from "./stage.ts";
import { PARTS } from "./visitor.ts";

const work = v.object({ ms: v.number(), tag: v.optional(v.number()) });

function shopWith(block: (ms: number) => void) {
  const after = (ms: number, result: number) => {
    block(ms);
    return result;
  };
  return defineMachine({
    name: "shop",
    version: 1,
    init: () => ({ count: 0, tickMs: 0, isBroken: false }),
    calendar: true,
    commands: {
      add: command(work, (state, { ms }) => after(ms, ++state.count)),
      planBroken: command(work, (state, { ms }) => void Object.assign(state, { tickMs: ms, isBroken: true })),
      plan: command(work, (state, { ms }) => void (state.tickMs = ms)),
    },
    queries: {
      report: query(work, (state, { ms }) => after(ms, state.count)),
      mine: query(work, (state, { ms }, ctx) => after(ctx.subject === "large" ? ms : 0, state.count)),
    },
    deadline: (state) => (state.tickMs > 0 ? 0 : undefined),
    tick: (state) => {
      block(state.tickMs);
      if (state.isBroken) throw new Error("a bad row");
      state.tickMs = 0;
    },
  });
}

export async function slowStage(seed: number, nodes: number) {
  /**
   * `runs` has the node of each handler that blocked. `stallMs` is added to the next handler, as a paused process
   * would.
   */
  const seen = { runs: [] as string[], warnings: [] as string[], stallMs: 0 };
  const block = (id: string, ownMs: number) => {
    const ms = ownMs + seen.stallMs;
    seen.stallMs = 0;
    if (ms === 0) return;
    seen.runs.push(id);
    stage.node(id).host.proc.block(ms);
  };
  const machineWith = (block: (ms: number) => void) => replicated(withSystem([tally, kv, shopWith(block)]));
  const { rules: _, ...parts } = PARTS;
  const stage = new Stage(
    seed,
    { nodes, core: nodes === 1 ? { minCopies: 1 } : {} },
    process.env["VIEWSTAMP_VERBOSE"] !== undefined,
    {
      ...parts,
      machine: (_, id) => machineWith((ms) => block(id, ms)),
      replay: () => machineWith(() => {}),
      connect: (transport, environment, cluster) =>
        startCore({ services: CLIENT_SERVICES, cluster, transport, environment, machines: [tally, kv] }),
    },
  );
  for (const node of stage.cluster.nodes) {
    node.watch = (event) => event.event === "warning" && seen.warnings.push(event.text);
  }
  await stage.begin();
  const [caller, bystander] = [stage.visitor(), stage.visitor()];
  const session = await stage.within("a session", bystander.core.openSession());
  await stage.passes(stage.random.between(1000, 4400));
  return { stage, seen, core: caller.core, bystander, keptSession: () => bystander.core.session?.id === session.id };
}
