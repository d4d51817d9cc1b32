/**
 * The overview's problems with jobs.
 * @module
 */
import type { JobProblems, JobRow } from "../../api.ts";
import { clock, count } from "../format.ts";
import { el, notice, panel, type View } from "../html.ts";
import { type Column, table } from "../table.ts";
import { jobCell, noWorkerNotice, optionalText, queueCell } from "./common.ts";

export function jobProblems(data: JobProblems): View {
  const { total, rows } = data.unattended;
  const more = total > rows.length && notice("warn", `${count(total)} queues lack a worker. The Jobs tab marks them.`);
  return [total > 0 && el("div.problems", rows.map(noWorkerNotice), more), failedPanel(data)];
}

function failedPanel(data: JobProblems): View {
  if (data.rows.length === 0) return null;
  const columns: Column<JobRow>[] = [
    { label: "Job", style: ".mono", width: "18%", cell: jobCell },
    { label: "Queue", style: ".mono", width: "12%", cell: ({ queue }) => queueCell(queue) },
    { label: "Data", style: ".mono", cell: ({ data }) => optionalText(data) },
    { label: "Error", cell: ({ error }) => optionalText(error) },
    { label: "Failed", style: ".number", width: "11.5rem", cell: ({ at }) => clock(at) },
  ];
  return panel(
    "Failed jobs",
    `the newest ${data.rows.length} of ${count(data.total)}`,
    table(columns, data.rows, ({ queue, id }) => JSON.stringify([queue, id])),
  );
}
