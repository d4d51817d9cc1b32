// The examples that serve HTTP stop cleanly on SIGTERM.
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { freePorts } from "../harness/ports.ts";
import { until } from "../harness/until.ts";
import { HANG_MS, within } from "../harness/within.ts";
import { startExample } from "./program.ts";

const scratch = mkdtempSync(join(tmpdir(), "viewstamp-stopping-"));
test.after(() => rmSync(scratch, { recursive: true, force: true }));

for (const { name, put, events, working, finished } of [
  { name: "live-page", put: "orders/tea/1", events: "events", working: /brewing/, finished: "brewedBy" },
  { name: "agent", put: "tasks/1", events: "tasks/1/events", working: /the draft/, finished: "May I send" },
]) {
  test(`${name} exits with 0 during a job and an open stream, and its next start has lost nothing`, async () => {
    const env = { PORT: `${await freePorts(1)}`, VIEWSTAMP_DATA: join(scratch, name) };
    await using first = startExample(`${name}/server.ts`, env);
    const url = await first.printed(/serving at (\S+)/);
    assert.ok((await fetch(url + put, { method: "PUT", body: "Why?" })).ok);
    const cutOff = (await fetch(url + events)).text().catch(() => {});
    await first.printed(working);
    assert.is(await within("the copy exits", first.stop()), 0);
    assert.not.match(first.output, "exitOnStop", "the function neither fails nor hangs on the stream");
    await cutOff;

    await using second = startExample(`${name}/server.ts`, env);
    await second.printed(/serving/);
    let received = "";
    const { body, headers } = await fetch(url + events, { signal: AbortSignal.timeout(HANG_MS) });
    assert.equal([headers.get("cache-control"), headers.get("x-accel-buffering")], ["no-store, no-transform", "no"]);
    for await (const text of body.pipeThrough(new TextDecoderStream())) {
      received += text;
      if (received.includes(finished)) break;
    }
    assert.match(received, finished);
  });
}

async function isRefused(port: number) {
  const socket = connect(port, "127.0.0.1");
  const { code } = await once(socket, "connect").catch((error) => error);
  socket.destroy();
  return code === "ECONNREFUSED";
}

for (const name of ["agent", "live-page", "web-service", "webhooks"]) {
  test(`${name} answers and ends a kept-alive connection that is busy at SIGTERM`, async () => {
    const [port] = await freePorts(1);
    const env = { PORT: `${port}`, VIEWSTAMP_DATA: join(scratch, `busy-${name}`) };
    await using copy = startExample(`${name}/server.ts`, env);
    await copy.printed(/serving/);
    let received = "";
    const socket = connect(port, "127.0.0.1").on("data", (text) => (received += text));
    const closed = once(socket, "close");
    // The first answer shows that the server has read the start of the second request.
    const head = "GET /none HTTP/1.1\r\nHost: localhost\r\n";
    socket.write(`${head}\r\n${head}`);
    await until("the first answer", () => received !== "");
    const exited = copy.stop();
    await until("the server stops listening", () => isRefused(port));
    socket.write("\r\n");
    await within("the connection closes", closed);
    assert.match(received, /Connection: keep-alive.*HTTP\/1.1 404.*Connection: close/s);
    assert.is(await within("the copy exits", exited), 0);
    assert.not.match(copy.output, "exitOnStop");
  });
}

test("live-page exits with 0 while it waits for the other instances", async () => {
  const [port, ...ports] = await freePorts(4);
  await using first = startExample("live-page/server.ts", {
    PORT: `${port}`,
    VIEWSTAMP_DATA: join(scratch, "first"),
    VIEWSTAMP_ID: "a",
    VIEWSTAMP_CLUSTER: ports.map((one, index) => `${"abc"[index]}=ws://127.0.0.1:${one}`).join(),
  });
  await first.printed(/still waiting/);
  assert.is(await within("the copy exits", first.stop()), 0, first.output);
});

test.run();
