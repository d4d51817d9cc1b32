// A machine for `--machine`, which the first release does not have.
import * as v from "valibot";
import { command, defineMachine, query } from "../../src/machine/define.ts";

export default defineMachine({
  name: "notes",
  version: 1,
  init: (): string[] => [],
  commands: { add: command(v.string(), (notes, note) => notes.push(note)) },
  queries: { all: query(v.undefined(), (notes) => notes) },
});
