/**
 * Seats that are held for a while, and then booked or freed. Each booking and each expiry adds one job that sends a mail.
 * @module
 */
import * as v from "valibot";
import { type Command, command, defineMachine, type Machine, MachineError } from "viewstamp";

const HOLD_MS = 2000;

interface Seats {
  /** Every hold lasts equally long, so the first in this map expires first. */
  held: Map<string, { guest: string; until: number }>;
  booked: Map<string, string>;
}

const request = v.object({ seat: v.string(), guest: v.string() });

// Only this repository's `isolatedDeclarations` needs this type written out; `defineMachine` infers it.
type Commands = Record<"hold" | "book", Command<Seats, { seat: string; guest: string }, void>>;

const seats: Machine<"seats", Seats, Commands> = defineMachine({
  name: "seats",
  version: 1,
  queues: ["mail"],
  init: (): Seats => ({ held: new Map(), booked: new Map() }),
  commands: {
    hold: command(request, ({ held, booked }, { seat, guest }, ctx) => {
      if (held.has(seat) || booked.has(seat)) throw new MachineError("TAKEN", { seat });
      held.set(seat, { guest, until: ctx.now + HOLD_MS });
    }),
    book: command(request, ({ held, booked }, { seat, guest }, ctx) => {
      if (held.get(seat)?.guest !== guest) throw new MachineError("NOT_HELD", { seat });
      // The job comes first: `addJob` can refuse, and changes of the state are not rolled back.
      ctx.addJob("mail", { to: guest, text: `seat ${seat} is yours` });
      held.delete(seat);
      booked.set(seat, guest);
    }),
  },
  deadline: ({ held }) => held.values().next().value?.until,
  // If more holds have expired, the next tick follows at once.
  tick({ held }, ctx) {
    const [seat, { guest }] = held.entries().next().value!;
    ctx.addJob("mail", { to: guest, text: `your hold on seat ${seat} has expired` });
    held.delete(seat);
  },
});

export default seats;
