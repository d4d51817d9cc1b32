// A machine that remembers every command that has taken effect.
import * as v from "valibot";
import { command, defineMachine, MachineError, query } from "../../../mod.ts";

const entry = v.object({ note: v.string(), replyBytes: v.optional(v.number()), fails: v.optional(v.string()) });

export const ledger = defineMachine({
  name: "ledger",
  version: 1,
  queues: ["receipts"],
  init: () => ({ notes: [] as string[] }),
  commands: {
    charge: command(
      entry,
      ({ notes }, { note, replyBytes, fails }) => {
        notes.push(note);
        if (fails === "throws") throw new RangeError("a bug");
        if (fails !== undefined) throw new MachineError(fails, { note });
        return replyBytes === undefined ? notes.length : "x".repeat(replyBytes);
      },
      { names: ({ note }) => [note] },
    ),
    withReceipt: command(v.undefined(), (_, __, ctx) => void ctx.addJob("receipts", "paid")),
  },
  queries: { notes: query(v.undefined(), ({ notes }) => [...notes]) },
});
