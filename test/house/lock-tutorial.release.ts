// Follows the tutorial of the lock cluster on the packed tarball. first-use.test.ts checks that the tutorial's programs
// are the example's, which run here.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { copyLockServer } from "../examples/lock-server.ts";
import { PATIENT_NODE } from "../harness/patient.ts";
import { until } from "../harness/until.ts";
import { Project } from "../package/project.ts";
import { readFile } from "./source.ts";

const page = readFile("docs/tutorials/lock-cluster.md");
const shown = [...page.matchAll(/```text\n(.*?)\n```/gs)].map(([, block]) => block.split("\n"));

test("the lock and its queue survive the primary, as the tutorial shows", async () => {
  const project = new Project();
  project.installPackage();
  using example = await copyLockServer(project, "node");
  const { start, cli, untilPrinted, printed } = example;
  // The page names each view, so a pause must not cause one. The killed node's port refuses connections at once.
  const server = readFile("examples/lock-server/server.mjs");
  example.write("server.mjs", server.replace("startReplica({", `$& ...${JSON.stringify(PATIENT_NODE)},`));

  /** Waits for the page's next block of output, and returns all that was printed since the last one. */
  async function nextBlock(): Promise<string> {
    await untilPrinted(...shown.shift());
    return printed.splice(0).join();
  }
  const tokenIn = (output: string) => BigInt(/token (\d+)/.exec(output)[1]);

  for (const id of "abc") start("server.mjs", id);
  const [, pidOfPrimary] = /a: I am process (\d+)/.exec(await nextBlock());
  const ada = start("client.mjs", "ada");
  await untilPrinted(...shown[0].slice(0, 2));
  start("client.mjs", "bob");
  const firstToken = tokenIn(await nextBlock());
  await until("bob in the queue", () => /held.*ada\n.*waiting.*bob/.test(cli("locks")));

  process.kill(Number(pidOfPrimary), "SIGKILL");
  await nextBlock();
  ada.stdin.write("\n");
  assert.ok(tokenIn(await nextBlock()) > firstToken);

  start("server.mjs", "a");
  await nextBlock();
  assert.match(cli("status"), "view 3: members a b c, primary b");
  assert.equal(shown, []);
});

test.run();
