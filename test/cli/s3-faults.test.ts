// The S3 store against a server in this process that fails on demand. s3-backups.full.ts uses a real server.
import { createHash } from "node:crypto";
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import { buffer } from "node:stream/consumers";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { AwsClient } from "aws4fetch";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { S3Store } from "../../src/cli/backup/s3.ts";
import { onPacedClock } from "../harness/paced-clock.ts";
import { within } from "../harness/within.ts";
import { cleanUp, fileWith } from "./support.ts";

type Fault = (response: ServerResponse) => unknown;

const refuse =
  (status: number, code: string): Fault =>
  (response) =>
    response.writeHead(status).end(`<Error><Code>${code}</Code></Error>`);
const reset: Fault = (response) => response.destroy();
const cutBody: Fault = (response) =>
  response.writeHead(200, { "Content-Length": 9 }).write("x", () => response.destroy());
const { signal } = new AbortController();
let small: string;

/**
 * Holds one object and requires checksums, as with Object Lock. The nth fault replaces the answer to the nth request.
 */
async function bucket(faults: readonly (Fault | undefined)[]) {
  const methods: string[] = [];
  const parts: Buffer[] = [];
  const server = createServer(async (request, response) => {
    const body = await buffer(request);
    if (request.method === "PUT") {
      if (request.headers["content-md5"] !== createHash("md5").update(body).digest("base64"))
        return refuse(400, "InvalidRequest")(response);
      parts[Number(/partNumber=(\d+)/.exec(request.url)?.[1] ?? 1) - 1] = body;
    }
    const fault = faults[methods.push(request.method) - 1];
    if (fault !== undefined) return fault(response);
    return response.end(request.method === "GET" ? Buffer.concat(parts) : "<UploadId>1</UploadId>");
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const client = new AwsClient({ accessKeyId: "a", secretAccessKey: "b", service: "s3", region: "r" });
  const store = new S3Store(client, `http://127.0.0.1:${server.address().port}`, "bucket", []);
  const close = () => {
    server.closeAllConnections();
    server.close();
  };
  return { store, methods, [Symbol.dispose]: close };
}

onPacedClock(test, 5);
test.before(() => void (small = fileWith("small", "a backup")));

test("an upload and its read-back are repeated after each kind of transient fault", async () => {
  const check = async (fault: Fault) => {
    using s3 = await bucket([fault, undefined, fault]);
    await s3.store.add("x", small, signal);
    assert.equal(s3.methods, ["PUT", "PUT", "GET", "GET"]);
  };
  await Promise.all(
    [reset, cutBody, refuse(400, "RequestTimeout"), refuse(503, "SlowDown"), refuse(429, "")].map(check),
  );
});

test("an upload in parts survives a late error and a lost answer to its completion", async () => {
  using s3 = await bucket([...Array(3), refuse(200, "InternalError"), reset, refuse(404, "NoSuchUpload")]);
  await s3.store.add("x", fileWith("large", Buffer.alloc(8_400_000, "0123456789a")), signal);
  assert.equal(s3.methods, ["POST", "PUT", "PUT", "POST", "POST", "POST", "GET"]);
});

test("a complete upload is deleted only if it reads back differently", async () => {
  for (const [fault, why, methods] of [
    [refuse(403, "AccessDenied"), "AccessDenied", ["PUT", "GET"]],
    [(response) => response.end("other"), "differs", ["PUT", "GET", "DELETE"]],
  ]) {
    using s3 = await bucket([undefined, fault]);
    assert.match(await s3.store.add("x", small, signal).catch(({ message }) => message), why);
    assert.equal(s3.methods, methods);
  }
});

test("a delete that the bucket refuses gives the refusal", async () => {
  using s3 = await bucket([refuse(403, "AccessDenied"), refuse(503, "SlowDown")]);
  assert.match((await s3.store.remove("x", signal))?.message ?? "", "AccessDenied");
  assert.is(await s3.store.remove("x", signal), undefined);
});

test("a signal ends a stalled request, also after a garbage collection", async () => {
  const stop = new AbortController();
  const stall = () => {
    if (!("Bun" in globalThis || "Deno" in globalThis)) {
      setFlagsFromString("--expose-gc");
      runInNewContext("gc")();
    }
    stop.abort("stopped");
  };
  using s3 = await bucket([stall]);
  assert.is(
    await within(
      "the upload ends",
      s3.store.add("x", small, stop.signal).catch((reason) => reason),
    ),
    "stopped",
  );
});

test.after(cleanUp);
test.run();
