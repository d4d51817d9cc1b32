// A machine for `--machine`, which the first release does not have.
import * as v from "valibot";
import { command, defineMachine, query } from "../../src/kernel/machine/definitions/define.ts";
import { MachineError } from "../../src/kernel/protocol/errors.ts";

export default defineMachine({
  name: "notes",
  version: 1,
  init: (): string[] => [],
  commands: {
    add: command(v.string(), (notes, note) => {
      if (note === "") throw new MachineError("EMPTY", { notes: notes.length });
      return notes.push(note);
    }),
  },
  queries: { all: query(v.undefined(), (notes) => notes) },
});
