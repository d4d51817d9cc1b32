// The notes machine after its handler was edited without a new version.
import * as v from "valibot";
import { command, defineMachine } from "../../src/kernel/machine/definitions/define.ts";

export default defineMachine({
  name: "notes",
  version: 1,
  init: (): string[] => [],
  commands: { add: command(v.string(), (notes, note) => notes.push(note, note)) },
});
