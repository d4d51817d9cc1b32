// An issue tracker whose table has two indexes.
import * as v from "valibot";
import { command, defineMachine, query, Table } from "viewstamp";

const byAssignee = (issue) => [issue.assignee, issue.stage];
const byStage = (issue) => [issue.stage];
const idsOf = (scan, count) => Array.from(scan.take(count), ([id]) => id);

export default defineMachine({
  name: "board",
  version: 1,
  init: () => ({ issues: new Table() }),
  indexes: { issues: { byAssignee, byStage } },
  commands: {
    fill: command(v.number(), ({ issues }, count) => {
      for (let id = issues.size, end = id + count; id < end; id++)
        issues.set(id, { title: `Issue number ${id}`, assignee: `user${id % 100}`, stage: 0 });
    }),
    advance: command(v.number(), ({ issues }, id) => {
      const issue = issues.get(id);
      issues.set(id, { ...issue, stage: issue.stage + 1 });
    }),
  },
  queries: {
    assignedTo: query(v.string(), ({ issues }, user) => idsOf(issues.by(byAssignee, [user]), 50)),
    oldestIn: query(v.number(), ({ issues }, stage) => idsOf(issues.by(byStage, [stage]), 3)),
  },
});
