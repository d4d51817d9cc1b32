// Real handles and nodes on virtual time, for the tests of a shutdown.

import { builtInMachines } from "../../../src/hosting/host/machines.ts";
import { startCore } from "../../../src/kernel/client/core.ts";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { appOn, calledMachines, reservedSlots } from "../../../src/services/app/app.ts";
import { CLIENT_SERVICES } from "../../../src/services/app/services.ts";
import { AppShutdown } from "../../../src/services/app/shutdown.ts";
import { withSystem } from "../../../src/services/assembly/machines.ts";
import { tally } from "../../harness/tally.ts";
import { Stage } from "../../testing/simulator/scenarios/stage.ts";
import { PARTS } from "../../testing/simulator/scenarios/visitor.ts";

const machine = () => replicated(withSystem([...builtInMachines, tally]));
const machines = calledMachines([tally]);
/** What the clients have warned of. */
export const warnings: string[] = [];
const connect = (transport, environment, cluster) =>
  startCore({
    services: CLIENT_SERVICES,
    cluster,
    transport,
    environment,
    machines,
    reservedSlots,
    warn: (text) => warnings.push(text),
  });
const parts = { ...PARTS, machine, replay: machine, connect, rules: () => [] };

export function startStage(seed = 1, nodes = 1) {
  warnings.length = 0;
  const stage = new Stage(seed, { nodes, core: nodes === 1 ? { minCopies: 1 } : {} }, false, parts);
  for (const id of stage.ids) stage.restart(id);
  return stage;
}

/** `signal` tells the handle of the signal of `exitOnStop`, and `die` ends its process. */
export function instanceOn(stage, { graceMs = 8000, cache = {}, node = undefined } = {}) {
  const visitor = stage.visitor();
  const shutdown = new AppShutdown(visitor.core.environment);
  const app = appOn(visitor.core, {
    machines: [tally],
    lockOptions: { cache },
    node,
    shutdown,
    defaultGraceMs: graceMs,
  });
  return { app, signal: () => shutdown.stopServing(graceMs), die: () => visitor.die() };
}

export const aborted = ({ signal }) => new Promise((resolve) => signal.addEventListener("abort", resolve));

/** Hides the warning about callbacks that outlast the grace period. */
export function muteWarnings(test) {
  const { warn } = console;
  test.before(() => void (console.warn = () => {}));
  test.after(() => void (console.warn = warn));
}
