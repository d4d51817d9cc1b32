// Three instances of a web app are their own cluster, each on the app's one port, as "In your own server" describes.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, issueCredential } from "../../../mod.ts";
import { PATIENT_CLIENT } from "../../harness/patient.ts";
import { freePorts } from "../../harness/ports.ts";
import { until } from "../../harness/until.ts";

const APP = `
  import { createServer } from "node:http";
  import { open } from "${import.meta.resolve("../../../mod.ts")}";
  const visit = async (_, response) => response.end("visit " + (await app.kv.increment({ key: "visits" })).value);
  const server = createServer(visit);
  const app = await open({ server, ...${JSON.stringify(PATIENT_CLIENT)} });
  server.listen(process.env.PORT, "127.0.0.1");`;

test("a web app with a node on its own port counts every visit, although the primary is killed", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = stack.adopt(mkdtempSync(join(tmpdir(), "embedded-")), (path) => rmSync(path, { recursive: true }));
  const secret = generateSecret();
  const headers = { authorization: `Bearer ${await issueCredential({ secret, subject: "ada", rights: ["admin"] })}` };
  const nodes = (await freePorts(3)).map((port, index) => ({ id: "abc"[index], port }));
  const cluster = nodes.map(({ id, port }) => `${id}=ws://127.0.0.1:${port}/viewstamp`).join();
  const kills = new Map<string, () => Promise<unknown>>();
  for (const { id, port } of nodes) {
    const own = { PORT: `${port}`, VIEWSTAMP_ID: id, VIEWSTAMP_DATA: join(folder, id) };
    const env = { ...process.env, VIEWSTAMP_CLUSTER: cluster, VIEWSTAMP_SECRET: secret, ...own };
    const child = spawn(process.execPath, ["--input-type=module", "--eval", APP], { env, stdio: "inherit" });
    const exited = once(child, "exit");
    kills.set(id, () => {
      child.kill("SIGKILL");
      return exited;
    });
    stack.defer(kills.get(id));
  }
  const get = ({ port }, path: string) => fetch(`http://127.0.0.1:${port}${path}`, { headers });
  const visits = (some) => Array.fromAsync(some, async (node) => (await get(node, "/")).text());

  for (const node of nodes) await until("ready", async () => (await get(node, "/viewstamp/readyz").catch(Object)).ok);
  assert.equal(await visits(nodes), ["visit 1", "visit 2", "visit 3"]);
  const { primary } = await (await get(nodes[0], "/viewstamp/status")).json();
  await kills.get(primary)();
  const survivors = nodes.filter(({ id }) => id !== primary);
  assert.equal(await visits(survivors), ["visit 4", "visit 5"]);
  assert.is(await (await get(survivors[0], "/viewstamp/v1/kv/visits")).text(), "5");
});

test.run();
