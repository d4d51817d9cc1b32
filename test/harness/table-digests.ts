import { indexesOf, rowsOf } from "../../src/kernel/machine/tables/table.ts";
import { tableNames } from "../../src/kernel/machine/tables/table-state.ts";

/** The digest of each table of the running machines, followed by those of its indexes. A recorded log pins this form. */
export function tableDigests(machine): unknown[] {
  return machine.build.users.flatMap((name: string) => {
    const state = machine.stateOf(name);
    return tableNames(state).flatMap((field) => [
      [`${name}.${field}`, rowsOf(state[field]).digest],
      ...indexesOf(state[field]).declared.map((index) => [
        `${name}.${field}.${index.name}`,
        index.entries.digest,
        `${name}.${field}`,
      ]),
    ]);
  });
}
