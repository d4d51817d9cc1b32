// The reference pages have a row for everything that a node reports.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { startCluster, ViewstampError } from "../../mod.ts";
import { builtInMachines } from "../../src/hosting/host/machines.ts";
import { read } from "./figures.ts";

function namesIn(text: string, pattern: RegExp): string[] {
  const names = [...new Set(text.match(pattern))].sort();
  assert.ok(names.length > 5);
  return names;
}

/** The text under a heading of a reference page, up to the next heading. */
function sectionOf(page: string, heading: string): string {
  return read(`docs/reference/${page}.md`)
    .split(/^#+ /m)
    .find((section) => section.startsWith(`${heading}\n`));
}

/** The names in the first column of a section's tables. */
function rowsOf(section: string): string[] {
  return namesIn(namesIn(section, /^\| `[^|]*/gm).join(), /(?<=`)[\w.]+(?=`)/g);
}

test("the events are those of the code", () => {
  const types = read("src/kernel/rsm/events.ts") + read("src/kernel/replica/contract.ts");
  assert.equal(
    rowsOf(sectionOf("metrics", "Events")).filter((name) => name !== "event"),
    namesIn(types, /(?<=readonly event: ")\w+/g),
  );
});

test("every field of a status is listed", () => {
  const [type] = read("src/kernel/protocol/client-messages.ts").match(/^export interface NodeStatus \{.*?^\}/ms);
  const rows = rowsOf(sectionOf("options", "Status"));
  assert.equal(
    namesIn(type, /(?<=^ {2}readonly )\w+/gm).filter((field) => !rows.includes(field)),
    [],
  );
});

test("the gauges are those of a primary with the built-in machines", async () => {
  const cluster = await startCluster({ nodes: 1, machines: builtInMachines });
  const { gauges } = await cluster.status("a").finally(() => cluster.close());
  const page = sectionOf("metrics", "Gauges");
  // The state is measured in the background, and this node has no jobs, no tables and no certificate.
  const isOptional = (name: string) =>
    /(state|lock|backlog|droppable|begun|job_id|field)_bytes$|^(room_is_short|jobs_that_fit|certificate_)/.test(name);
  const reported = gauges.map(({ name }) => name.replace(/\.(le\..*|sum|count)$/, ""));
  const isListed = (name: string) =>
    page.includes(`\`${name}\``) || page.includes(`\`${name.replace("viewstampJobs.", "")}\``);
  assert.equal(
    reported.filter((name) => !isOptional(name) && !isListed(name)),
    [],
  );
  assert.equal(
    rowsOf(page).filter((name) => !isOptional(name) && !reported.includes(name)),
    ["viewstampJobs.STATE"],
  );
});

test("the rules for machines warn of what follows the runtime's version of Unicode", () => {
  const avoided = sectionOf("machines", "What differs between engines")
    .match(/^\|[^|]*/gm)
    .join();
  assert.equal(
    ["toLowerCase", "toUpperCase", "normalize", "localeCompare", "\\p{"].filter((name) => !avoided.includes(name)),
    [],
  );
});

test("the help of every error code leads to an entry", () => {
  const codes = namesIn(read("src/kernel/protocol/errors.ts"), /(?<=^ {2}\| ")\w+/gm);
  const entries = namesIn(read("docs/reference/errors.md"), /(?<=^### )\w+/gm);
  assert.equal(
    codes.map((code) => new ViewstampError(code, "").help),
    entries.map((entry) => `viewstamp/docs/reference/errors.md#${entry.toLowerCase()}`),
  );
});

test.run();
