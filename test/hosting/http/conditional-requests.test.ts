// If-Match and If-None-Match as RFC 9110 defines them, and bodies that are not the value itself.
import { gzipSync } from "node:zlib";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { cleanUp } from "../../transports/recorder.ts";
import { Api, keyed } from "./api.ts";
import { Cluster } from "./cluster.ts";

onPacedClock(test);
test.after.each(cleanUp);

const oneNode = async () => new Api((await Cluster.ready(["a"])).urls[0]!);

// V stands for the key's version. The columns are the statuses of a GET, of a write, and of a write to a missing key.
const cases = [
  [{ "If-Match": "*" }, 200, 200, 412],
  [{ "If-Match": "V" }, 200, 200, 412],
  [{ "If-Match": '"99999", "V"' }, 200, 200, 412],
  [{ "If-Match": '"a,b" ,, W/"V"' }, 200, 200, 412],
  [{ "If-Match": '"V-gzip"' }, 200, 200, 412],
  [{ "If-Match": '"V--gzip"' }, 200, 200, 412],
  [{ "If-Match": '"0", "V"' }, 200, 200, 200],
  [{ "If-Match": '"99998", "99999"' }, 412, 412, 412],
  [{ "If-Match": '"V-other"' }, 412, 412, 412],
  [{ "If-None-Match": "*" }, 304, 412, 200],
  [{ "If-None-Match": '"99999", W/"V-br"' }, 304, 412, 200],
  [{ "If-None-Match": '"99999"' }, 200, 200, 200],
  [{ "If-Match": '"V"', "If-None-Match": '"V"' }, 304, 412, 412],
  [{ "If-Match": '"V' }, 200, 400, 400],
  [{ "If-None-Match": "V V" }, 200, 400, 400],
  [{ "If-None-Match": "" }, 200, 400, 400],
  [{ "If-None-Match": "undefined" }, 200, 400, 400],
] as const;

test("each form of precondition decides reads, puts and deletes", async () => {
  const api = await oneNode();
  for (const [template, read, write, missing] of cases) {
    for (const route of ["PUT /v1/kv/k", "PUT /v1/kv/k?ttlMs=60000", "DELETE /v1/kv/k"]) {
      const { version } = await api.ok("PUT /v1/kv/k", { body: "old" });
      const headers = JSON.parse(JSON.stringify(template).replaceAll("V", version));
      const what = `${route} ${JSON.stringify(template)}`;
      assert.is((await api.send("GET /v1/kv/k", { headers })).status, read, what);
      assert.is((await api.send(route, { headers })).status, write, what);
      assert.is((await api.send("GET /v1/kv/k")).text === "old", write !== 200, what);
      await api.ok("DELETE /v1/kv/k");
      assert.is((await api.send(route, { headers })).status, missing, what);
    }
  }
});

test("a 304 has the ETag and no body", async () => {
  const api = await oneNode();
  const tag = (await api.send("PUT /v1/kv/k", { body: "v" })).headers.get("ETag")!;
  const { status, headers, text } = await api.send("GET /v1/kv/k", { headers: { "If-None-Match": tag } });
  assert.equal([status, headers.get("ETag"), text], [304, tag, ""]);
});

test("concurrent writers with If-Match: * all succeed, and a retry repeats its answer without writing", async () => {
  const api = await oneNode();
  await api.ok("PUT /v1/kv/k");
  const put = (name: string) => api.ok("PUT /v1/kv/k", keyed(name, name, { "If-Match": "*" }));
  const names = ["a", "b", "c", "d", "e"];
  const answers = await Promise.all(names.map(put));
  assert.is(new Set(answers.map(({ version }) => version)).size, names.length);
  await api.ok("DELETE /v1/kv/k");
  assert.equal(await Promise.all(names.map(put)), answers);
  assert.is(await api.outcome("GET /v1/kv/k"), "404 NotFound");
});

test("a partial or encoded body does not become the value", async () => {
  const api = await oneNode();
  const bytes = { "Content-Type": "application/octet-stream" };
  const refused = [
    [{ "Content-Range": "bytes 0-1/10" }, "ab", "400 InvalidInput"],
    [{ ...bytes, "Content-Encoding": "gzip" }, gzipSync("v"), "415 UnsupportedEncoding"],
    [{ "Content-Type": "text/plain; charset=UTF-16LE" }, Buffer.from("v", "utf16le"), "415 UnsupportedEncoding"],
    [{ "Content-Type": "multipart/form-data; boundary=b" }, "--b\r\n\r\nv\r\n--b--", "415 UnsupportedEncoding"],
  ] as const;
  for (const [headers, body, outcome] of refused)
    assert.is(await api.outcome("PUT /v1/kv/k", { headers, body }), outcome);
  assert.is(await api.outcome("GET /v1/kv/k"), "404 NotFound");
  await api.ok("PUT /v1/kv/k", { headers: { "Content-Encoding": "identity" }, body: "v" });
});

test("JSON may begin with a byte order mark", async () => {
  const api = await oneNode();
  assert.is((await api.ok("POST /v1/machines/kv/increment", { body: '\uFEFF{"key":"n"}' })).value, 1);
});

test.run();
