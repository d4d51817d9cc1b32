// Makes every call of `rejecting-machine.ts`, and prints the outcomes. With a directory, its node runs in a thread.
import * as v from "valibot";
import { open, startCluster } from "../../../mod.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../../harness/patient.ts";
import { forms, formsOf } from "./rejecting-machine.ts";

async function callAll(client) {
  const outcomes = new Set();
  for (const name of Object.keys({ ...forms.commands, ...forms.queries }))
    outcomes.add(`${name.split("_")[1]} ${await client[name]("x").catch(({ code }) => code)}`);
  console.log([...outcomes].join());
}

const data = process.argv[2];
if (data === undefined) {
  await using cluster = await startCluster({ nodes: 3, machine: forms, ...PATIENT_NODE });
  await callAll(await cluster.connect({ ...PATIENT_CLIENT, machine: formsOf(() => v.any()) }));
} else {
  const machinesUrl = new URL("./rejecting-machine.ts", import.meta.url);
  await using app = await open({ ...PATIENT_CLIENT, data, machines: [forms], machinesUrl });
  await callAll(app.machines.forms);
}
