/**
 * Three versions of one machine in the simulator: two with a bug, which it finds, and the correct one, which passes.
 *
 * The exit code is 0 if both bugs were found and the correct machine passed.
 */
import * as v from "valibot";
import { command, defineMachine, query } from "viewstamp";
import { type SimulationReport, simulate } from "viewstamp/simulator";
import { empty, giveBack, SEATS, seatOf, type Theatre, take } from "./theatre.ts";

const guest = v.object({ guest: v.number() });
const queries = { seat: query(v.number(), (theatre: Theatre, guest) => seatOf(theatre, guest)) };
const sit = command(guest, (theatre: Theatre, { guest }, ctx) => take(theatre, guest, ++theatre.lastTicket, ctx.now));
const leave = command(guest, (theatre: Theatre, { guest }, ctx) => {
  for (const [ticket, waiting] of theatre.line) if (waiting === guest) theatre.line.delete(ticket);
  const seat = seatOf(theatre, guest);
  if (seat !== undefined) giveBack(theatre, seat, ctx.now);
});

const right = defineMachine({ name: "seats", version: 1, init: empty, commands: { sit, leave }, queries });

/** A bug: each replica executes the command at a different time, so each reads a different clock value. */
const sitByClock = command(guest, (theatre: Theatre, { guest }) =>
  take(theatre, guest, ++theatre.lastTicket, performance.now()),
);
const byClock = defineMachine({
  name: "seats",
  version: 1,
  init: empty,
  commands: { sit: sitByClock, leave },
  queries,
});

/** A bug: this counter is not in the state, so it is neither replicated nor saved. */
let lastTicket = 0;
const sitByVariable = command(guest, (theatre: Theatre, { guest }, ctx) => take(theatre, guest, ++lastTicket, ctx.now));
const byVariable = defineMachine({
  name: "seats",
  version: 1,
  init: empty,
  commands: { sit: sitByVariable, leave },
  queries,
});

function test(machine: typeof right): Promise<SimulationReport> {
  return simulate({
    machine,
    // Each client repeats this while nodes crash and the network fails.
    workload: async ({ client, random, sleep }) => {
      const guest = random.integer(1, 99);
      await client.sit({ guest });
      await sleep(random.integer(0, 300));
      await client.leave({ guest });
    },
    // This must hold after the faults have ended.
    check: ({ state }) => state.taken.size + state.free.length === SEATS,
  });
}

function show(title: string, { text, failure }: SimulationReport): void {
  console.log(`\n${title}\n  ${text.replaceAll("\n", "\n  ")}`);
  if (failure === undefined) return;
  console.log("  the last events before the failure:");
  for (const line of failure.story.slice(-6)) console.log(`  ${line.slice(0, 150)}`);
}

const clock = await test(byClock);
show("A machine that reads its host's timer", clock);

const variable = await test(byVariable);
show("A machine that keeps a counter outside its state", variable);

const repaired = await test(right);
show("The same machine without the bugs", repaired);

const found = clock.failure?.rule === 10 && variable.failure?.rule === 10;
const [bugs, end] = [found ? "Both bugs were found" : "A bug was missed", repaired.ok ? "passed" : "failed"];
console.log(`\n${bugs}; the correct machine ${end}.`);
process.exitCode = found && repaired.ok ? 0 : 1;
