// A machine with indexes, refusals and live queries, for the tests of what a machine costs.
import * as v from "valibot";
import { command, defineMachine, MachineError, query, Table } from "../../../mod.ts";

const byOwner = ({ owner }) => [owner];
const byTitle = ({ title }) => [title];
const ANYONE = { allow: "anyone" } as const;

export const tracker = defineMachine({
  name: "tracker",
  version: 1,
  init: () => ({ issues: new Table<number, { owner: string; title: string }>() }),
  indexes: { issues: { byOwner } },
  commands: {
    file: command(
      v.object({ id: v.number(), owner: v.string(), title: v.string() }),
      ({ issues }, { id, ...issue }) => {
        if (issue.title === "") throw new MachineError("NO_TITLE");
        if (issue.title === "crash") throw new Error("a bug");
        issues.set(id, issue);
      },
      ANYONE,
    ),
    fill: command(
      v.number(),
      ({ issues }, count) => {
        for (let id = 0; id < count; id++) issues.set(id, { owner: `user${id % 50}`, title: `issue ${id}` });
      },
      { allow: "server" },
    ),
  },
  queries: {
    ownedBy: query(v.string(), ({ issues }, owner) => [...issues.by(byOwner, [owner])].map(([id]) => id), ANYONE),
    owners: query(v.undefined(), ({ issues }) => [...new Set([...issues].map(([, { owner }]) => owner))], ANYONE),
    secret: query(v.undefined(), () => 7, { allow: (_state, _input, { subject }) => subject === "ada" }),
  },
});

export const tracker2 = defineMachine({
  ...tracker,
  version: 2,
  previous: tracker,
  indexes: { issues: { byOwner, byTitle } },
});
