// A variable means the same to `open` and to `serve`: both start the same node, or refuse it for the same cause.
import { join } from "node:path";
import process from "node:process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { variableOf } from "../../src/kernel/protocol/option-checks.ts";
import { until } from "../harness/until.ts";
import { within } from "../harness/within.ts";
import { closeAll, newDirectory, opened } from "../hosting/host/support.ts";
import { root } from "../runtimes.ts";
import { cleanUp, fileWith, freeUrl, saysOnly, start, viewstampWith } from "./support.ts";
import { other } from "./two-machines.ts";

const [secret, second] = ["1f".repeat(32), "2e".repeat(32)];
const machine = join(root, "test/cli/two-machines.ts");

async function withVariables(settings, use) {
  const all = { id: "a", cluster: `a=${await freeUrl()}`, data: newDirectory(), ...settings };
  const variables = Object.fromEntries(Object.entries(all).map(([flag, value]) => [variableOf(flag), value]));
  Object.assign(process.env, variables);
  try {
    return await use(variables);
  } finally {
    for (const name of Object.keys(variables)) delete process.env[name];
    await closeAll();
  }
}

const namesIn = ({ machines }) => machines.map(({ name }) => name).filter((name) => /^(main|other)$/.test(name));

test("both refuse the same values, name the variable, and show no secret", async () => {
  const mistakes = [`"${secret}"`, `SECRET=${secret}`, `${secret} ${second}`, `${secret} # old`];
  const utf16 = Buffer.from(`\uFEFF${secret}`, "utf16le");
  for (const [flag, value, cause] of [
    ...mistakes.flatMap((text, at) => [
      ["secret", text, / has .* rotate it/],
      ["secret-file", fileWith(`mistake-${at}`, text), / has .* rotate it/],
    ]),
    ["secret-file", fileWith("prose", `the secret of our cluster in production\n${secret}`), /text in line 1/],
    ["secret-file", fileWith("little-endian", utf16), /not UTF-8/],
    ["secret-file", fileWith("big-endian", Buffer.from(utf16).swap16()), /not UTF-8/],
    ["secret-file", fileWith("no-mark", utf16.subarray(2)), /not UTF-8/],
    ["secret-file", newDirectory(), /does not exist/],
    ["tls-ca", fileWith("ca.der", "no"), /in PEM format/],
    ["data", join(newDirectory(), "~", "data"), /"~" is not expanded/],
    ["data", join(newDirectory(), ".next", "standalone", "data"), /the next build of Next.js deletes/],
    ["id", "a b", /"a b"/],
    ["listen", "70000", /from 0 to 65535/],
    ["suspect-ms", "5s", /must be a whole number/],
    ["suspect-ms", "5.000", /must be a whole number/],
    ["idle-timeout-ms", "0", /from 1 to/],
    ["no-create", "maybe", /must be true or false/],
  ])
    await withVariables({ [flag]: value }, async (variables) => {
      const [error, ended] = [await opened({}).catch((error) => error), await viewstampWith(variables, "serve")];
      assert.is(error.code, "InvalidOptions", `${flag}: ${error.message}`);
      saysOnly(ended, 2, cause);
      assert.match(error.message, cause);
      for (const text of [error.message, ended.err]) {
        assert.match(text, variableOf(flag));
        assert.not.match(text, secret.slice(0, 8));
      }
    });
});

test("both refuse a variable behind a byte order mark", async () => {
  for (const name of ["\uFEFFVIEWSTAMP_SECRET", "\uFEFF# production\nVIEWSTAMP_SECRET"])
    await withVariables({}, async (variables) => {
      saysOnly(await viewstampWith({ ...variables, [name]: secret }, "serve"), 2, /mark hides VIEWSTAMP_SECRET/);
      process.env[name] = secret;
      const error = await opened({}).catch((error) => error);
      delete process.env[name];
      assert.match(error.message, "mark hides VIEWSTAMP_SECRET");
    });
});

test("both listen at a bare port, and add only the default export of a module", async () => {
  const url = await freeUrl();
  const settings = { listen: new URL(url).port, machine, "upgrade-after": "infinity" };
  const status = async () =>
    (await fetch(`${url.replace("ws", "http")}/status`, { headers: { connection: "close" } })).json();
  const isActive = async () => (await status()).active;
  const byOpen = await withVariables(settings, async () => {
    await opened({});
    await until("the node is active", isActive);
    return status();
  });
  const byServe = await withVariables(settings, async () => {
    const active = start("serve", "--json", "--with-parent").waitFor(({ event }) => event === "active");
    await within("the node is active", active);
    return status();
  });
  assert.equal([namesIn(byOpen), namesIn(byServe)], [["main"], ["main"]]);
});

test("data that has a module's other export still opens, with that machine", async () => {
  const options = { data: newDirectory(), machinesUrl: machine };
  assert.is(await (await opened({ ...options, machines: [other] })).machines.other.add(2), 2);
  await closeAll();
  const { node } = await opened({ ...options, listen: 0 });
  assert.is(await (await opened({ cluster: node.url, machines: [other] })).machines.other.add(3), 5);
  const answer = await fetch(`${node.url.replace("ws", "http")}/v1/machines/other/add`, { method: "POST", body: "4" });
  assert.is(await answer.json(), 9);
  await closeAll();
});

test.after(cleanUp);
test.run();
