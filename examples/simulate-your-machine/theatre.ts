/**
 * The state of this example: guests take the seats of a theatre, and wait in line when all are taken.
 */
import { Table } from "viewstamp";

export const SEATS = 4;
const HOLD_MS = 500;

export interface Theatre {
  readonly free: number[];
  /** Who has which seat, and until when. */
  readonly taken: Table<number, { readonly guest: number; readonly until: number }>;
  /** The waiting guests by their tickets. The lowest ticket is served first. */
  readonly line: Table<number, number>;
  lastTicket: number;
}

/** The theatre before anybody comes. */
export function empty(): Theatre {
  return {
    free: Array.from({ length: SEATS }, (_, index) => index + 1),
    taken: new Table(),
    line: new Table(),
    lastTicket: 0,
  };
}

/** Gives the guest's seat, or nothing: then the guest waits in line. */
export function take(theatre: Theatre, guest: number, ticket: number, now: number): number | undefined {
  const { free, taken, line } = theatre;
  for (const [seat, { until }] of taken) if (until <= now) giveBack(theatre, seat, now);
  const own = seatOf(theatre, guest);
  if (own !== undefined) return own;
  const seat = free.shift();
  if (seat === undefined) line.set(ticket, guest);
  else taken.set(seat, { guest, until: now + HOLD_MS });
  return seat;
}

export function giveBack({ free, taken, line }: Theatre, seat: number, now: number): void {
  const [next] = line;
  if (next === undefined) {
    taken.delete(seat);
    free.push(seat);
    return;
  }
  const [ticket, guest] = next;
  line.delete(ticket);
  taken.set(seat, { guest, until: now + HOLD_MS });
}

export function seatOf({ taken }: Theatre, guest: number): number | undefined {
  return [...taken].find(([, one]) => one.guest === guest)?.[0];
}
