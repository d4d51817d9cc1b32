// A copy of examples/lock-server on the packed tarball, on each runtime.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { isShownBy } from "../house/samples.ts";
import { readFile } from "../house/source.ts";
import { Project } from "../package/project.ts";
import { copyLockServer, withPatientClient } from "./lock-server.ts";

const project = new Project();
project.installPackage();
const page = readFile("examples/lock-server/README.md");

for (const runtime of ["node", "bun", "deno"] as const) {
  for (const [, file, shown] of page.matchAll(/```sh\nnode (\S+)\n```\n\n```text\n(.*?)```/gs)) {
    test(`${file} prints what the example's page shows, on ${runtime}`, async () => {
      using example = await copyLockServer(project, runtime);
      const printed = example.run(file);
      assert.ok(isShownBy(shown, printed), printed);
    });
  }

  test(`a shutdown exits with 0 and leaves no lock behind, and a lost lock exits with 1, on ${runtime}`, async () => {
    using example = await copyLockServer(project, runtime);
    const [a, ...backups] = ["a", "b", "c"].map((id) => example.start("server.mjs", id));
    async function startClient(owner: string, state: string) {
      const client = example.start("client.mjs", owner);
      await example.untilPrinted(`${owner}: ${state}`);
      return client;
    }
    async function stop(program: typeof a, signal: NodeJS.Signals) {
      program.kill(signal);
      assert.is(await program.exited(), 0);
    }

    const holder = await startClient("ada", "holding");
    await stop(await startClient("bob", "waiting"), "SIGINT");
    await stop(a, "SIGTERM");
    assert.match(example.cli("locks"), /held.*ada/);
    await stop(holder, "SIGTERM");
    assert.not.match(example.cli("locks"), "printer");

    const preempted = await startClient("eve", "holding");
    example.cli("steal", "printer");
    assert.is(await preempted.exited(), 1);

    const finishing = await startClient("joe", "holding");
    finishing.stdin.write("\n");
    assert.is(await finishing.exited(), 0);

    for (const backup of backups) await stop(backup, "SIGINT");
    await example.untilPrinted(
      ...["ada", "bob", "eve"].map((owner) => `${owner}: I give up`),
      "joe: I still hold the lock",
      ...["a", "b", "c"].map((id) => `${id}: I have stopped`),
    );
  });
}

test("without a cluster, the client says so and exits with 1", async () => {
  using example = await copyLockServer(project, "node");
  example.write("client.mjs", readFile("examples/lock-server/client.mjs"));
  assert.is(await example.start("client.mjs", "ada").exited(), 1);
  await example.untilPrinted("ada: I cannot connect");
});

test("the README's client takes a lock", async () => {
  using example = await copyLockServer(project, "node");
  for (const id of "abc") example.start("server.mjs", id);
  const [, code] = /```js\n(.*?)```/s.exec(readFile("README.md"));
  example.write("readme.mjs", withPatientClient(code));
  assert.match(example.run("readme.mjs"), /^deploying with fencing token \d+$/m);
});

test.run();
