// `viewstamp tables`, and the dashboard's calls for tables, against a real node with a secret.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, issueCredential } from "../../mod.ts";
import { AGREEMENT_MS } from "../../src/kernel/rsm/calendar/agreement.ts";
import { systemClock } from "../../src/kernel/time/clock.ts";
import { onPacedClock } from "../harness/paced-clock.ts";
import { MARKUP, shop } from "../harness/shop.ts";
import { Cluster } from "../hosting/http/cluster.ts";
import { closeAll, pageUrl } from "../hosting/http/dashboard/rig.ts";
import { cleanUp, saysOnly, viewstampWith } from "./support.ts";

const secret = generateSecret();
const warnings = [];
let cluster: Cluster;

const credentialFor = (...rights) => issueCredential({ secret, subject: "ann", rights });
const cli = async (rights, ...args) =>
  viewstampWith({ VIEWSTAMP_CLUSTER: cluster.urls[0], VIEWSTAMP_CREDENTIAL: await credentialFor(...rights) }, ...args);
const tables = (...args) => cli(["admin"], "tables", ...args);
const parsed = ({ out }) => out.split("\n").map((line) => JSON.parse(line));

onPacedClock(test);

test.before(async () => {
  const observer = ({ event, text }) => event === "warning" && warnings.push(text);
  cluster = await Cluster.ready(["a"], { secret, machines: [shop], observer, suspectMs: 20_000 });
});

test("lists the tables with their rows and bytes", async () => {
  assert.match((await tables()).out, /^TABLE +ROWS +BYTES\nshop.orders +250 +\d+\nshop.notes +2 +300\d{3}$/);
  assert.equal(Object.keys(parsed(await tables("--json", "--local"))[0]), ["machine", "table", "rows", "bytes"]);
});

test("prints rows from a key, across pages, and says where to continue", async () => {
  const one = await tables("shop.orders", "--from", "7", "--limit", "1");
  assert.is(one.out, '7  {"buyer":"buyer 7","at":{"$date":"1970-01-01T00:00:00.007Z"}}');
  assert.match(one.err, /--from the key 8$/);
  const all = await tables("shop.orders", "--limit", "250", "--json");
  assert.equal([parsed(all).map(({ key }) => key), all.err], [[...Array(250).keys()], ""]);
});

test("rows stay text, and an oversized row hides no other", async () => {
  const { out } = await tables("shop.notes", "--from", "7");
  assert.match(out, /^"7" {2}\(\d+ bytes, too large to show\)\n"<img[ -~]+$/);
  assert.equal(parsed(await tables("shop.notes", "--json"))[1].row, { text: MARKUP });
});

test("explains a wrong table or key", async () => {
  saysOnly(await tables("shop"), 5, /no table shop; the cluster has shop.orders, shop.notes/);
  saysOnly(await tables("shop.orders", "--from", "x"), 2, /such as 7/);
  saysOnly(await tables("shop.orders", "--from", "[1]"), 2, /keys of this table are numbers/);
  saysOnly(await tables("--from", "1"), 2, /need a table/);
});

test("only the admin right shows a table, on every route", async () => {
  const rights = ["shop:write:*", "~system:write:*"];
  for (const args of [[], ["shop.orders", "--local"]]) saysOnly(await cli(rights, "tables", ...args), 9, /admin/);
  const post = async (path, ...held) =>
    fetch(new URL(path, pageUrl(cluster, "a")), {
      method: "POST",
      headers: { "Content-Type": "application/json", Authorization: `Bearer ${await credentialFor(...held)}` },
      body: JSON.stringify({ machine: "shop", table: "orders", from: "" }),
    }).then((response) => response.json());
  assert.is((await post("/ui/api/rows", "admin")).rows.length, 100);
  assert.is((await post("/ui/api/rows", ...rights)).code, "Forbidden");
  assert.equal(
    (await post("/ui/api/machines", ...rights)).rows.flatMap((row) => row.tables),
    [],
  );
  assert.is((await post("/v1/machines/~system/rows", ...rights)).code, "UnknownCommand");
});

test("a handler reads the date without a warning, and status --wait succeeds", async () => {
  const before = systemClock.wallNow();
  const { out } = await cli(["admin"], "call", "shop.glance");
  assert.ok(Number(out) >= before - AGREEMENT_MS && Number(out) <= systemClock.wallNow() + AGREEMENT_MS, out);
  assert.not.match(warnings.join(), "glance");
  assert.is((await cli(["admin"], "status", "--wait")).code, 0);
});

test.after(closeAll);
test.after(cleanUp);
test.run();
