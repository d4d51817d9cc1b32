// An HTTP/1.0 request without Content-Length has a body that no server can read. It must not be stored as an empty one.
import { once } from "node:events";
import { connect } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query } from "../../../mod.ts";
import { viewstampJobs } from "../../../src/entry/jobs.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { locks } from "../../../src/services/locks/machine/machine.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { cleanUp } from "../../transports/recorder.ts";
import { Api } from "./api.ts";
import { Cluster } from "./cluster.ts";

onPacedClock(test);
test.after.each(cleanUp);

const counter = defineMachine({
  name: "counter",
  version: 1,
  init: () => ({ count: 0 }),
  commands: {
    add: command(v.optional(v.number(), 1), (state, by) => (state.count += by)),
    increment: command(v.undefined(), (state) => ++state.count),
  },
  queries: { read: query(v.optional(v.number()), ({ count }) => count) },
});

async function started() {
  const [url] = (await Cluster.ready(["a"], { machines: [kv, locks, viewstampJobs, counter] })).urls;
  const statusOf = async (route: string, header = "", version = "1.0", body = ""): Promise<number> => {
    const socket = connect(Number(new URL(url).port), "127.0.0.1").on("error", () => {});
    socket.write(`${route} HTTP/${version}\r\nHost: localhost\r\n${header}\r\n${body}`);
    const [answer] = await once(socket, "data");
    socket.destroy();
    return Number(`${answer}`.split(" ")[1]);
  };
  return { api: new Api(url), statusOf };
}

test("a route that stores its body refuses the request and changes nothing, unless the body is known to be empty", async () => {
  const { api, statusOf } = await started();
  await api.ok("PUT /v1/kv/mode", { body: "day" });
  const routes = ["PUT /v1/kv/mode", "POST /v1/jobs/mail", "POST /v1/machines/counter/add"];
  const stored = async () => [
    await api.ok("GET /v1/kv/mode"),
    (await api.ok("POST /v1/machines/viewstampJobs/counts", { body: '"mail"' })).waiting,
    await api.ok("POST /v1/machines/counter/read"),
  ];
  for (const route of routes) assert.is(await statusOf(route), 400, route);
  for (const route of routes) assert.is(await statusOf(route, "", "1.1", "{}"), 400, route);
  assert.equal(await stored(), ["day", 0, 0]);
  for (const route of routes) {
    assert.is(await statusOf(route, "Content-Length: 0\r\n"), 200, route);
    assert.is(await statusOf(route, "", "1.1"), 200, route);
  }
  assert.equal(await stored(), ["", 2, 2]);
});

test("requests that have no body pass as nginx sends them", async () => {
  const { api, statusOf } = await started();
  const { lease } = await api.ok("POST /v1/locks/a");
  const routes = ["POST /v1/locks/b", "POST /v1/machines/counter/increment", "POST /v1/machines/counter/read"];
  for (const route of [`PUT /v1/leases/${lease}`, `DELETE /v1/leases/${lease}`, "DELETE /v1/kv/a", ...routes])
    assert.is(await statusOf(route), 200, route);
});

test.run();
