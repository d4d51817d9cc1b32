// Secrets, rights and credentials, and the options of a replica that concern them.
import { createHmac } from "node:crypto";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, issueCredential, memoryStorage, startReplica } from "../../../mod.ts";
import { loadSecurity } from "../../../src/hosting/setup/platform.ts";
import { verifyCredential } from "../../../src/hosting/setup/verify-credential.ts";
import { forbiddenText, formatRight, missingRight, parseRight } from "../../../src/kernel/auth/rights.ts";
import { parseSecrets } from "../../../src/kernel/auth/secrets.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { memory } from "../../../transports/memory.ts";
import { OTHER_SECRET, SECRET } from "./kit.ts";

const NOW = 1_800_000_000_000;
const CLAIMS = { sub: "app", rights: ["kv:read:a"] };

/** As an application's own server would issue it, without our code. */
function jwt(claims: unknown, alg = "HS256", secret = SECRET): string {
  const signed = [{ alg }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  const signature =
    alg === "none"
      ? ""
      : createHmac(`sha${alg.slice(2)}`, secret)
          .update(signed)
          .digest("base64url");
  return `${signed}.${signature}`;
}

async function failure(run: () => unknown): Promise<string> {
  try {
    await run();
  } catch (error) {
    return `${(error as { code: string }).code}: ${(error as Error).message}`;
  }
  return "no error";
}

test("secrets are random, and are read from a list, from lines or between commas", () => {
  const [one, two] = [generateSecret(), generateSecret()];
  assert.match(one, /^[\da-f]{64}$/);
  assert.is.not(one, two);
  for (const given of [
    [one, `${two}\n`],
    `${one}\r\n\r\n${two}\r\n`,
    `${one}, ${two}`,
    `# ${SECRET}, retired\n${one}\n${two}`,
  ])
    assert.equal(parseSecrets(given), [one, two]);
});

for (const [what, given, text] of [
  ["a short secret", "hunter2", "it has 7 characters and needs at least 32"],
  ["a short second secret", [SECRET, "hunter2"], "secret 2 of 2 has 7"],
  ["an empty secret", "", "is empty"],
  ["an empty list", [], "is empty"],
  ["null", null, "must be a string"],
  ["bytes", Buffer.from(SECRET), "must be a string"],
  ["nine secrets", Array(9).fill(SECRET), "the limit is 8"],
] as const) {
  test(`a replica does not start with ${what}, and the error does not show it`, async () => {
    const options = {
      id: "a",
      cluster: { a: "memory://a" },
      machine: kv,
      storage: memoryStorage(),
      transport: memory(),
    };
    const message = await failure(() => startReplica({ ...options, secret: given as never }));
    assert.match(message, new RegExp(`^InvalidOptions: secret .*${text}`));
    assert.not.match(message, /hunter2|under test/);
  });
}

test("allowAnonymous beside a secret is warned about", async () => {
  const warnings: string[] = [];
  const options = { id: "a", cluster: { a: "memory://a" }, machine: kv, storage: memoryStorage(), transport: memory() };
  const observer = (event: { event: string; text?: string }) => event.event === "warning" && warnings.push(event.text!);
  await (await startReplica({ ...options, secret: SECRET, allowAnonymous: true, observer })).stop();
  assert.match(warnings.join(), "still admits peers and clients without proof");
});

for (const [right, need, isAllowed] of [
  ["kv:write:a/*", "kv:read:a/b", true],
  ["kv:write:a/*", "kv:write:a/b/*", true],
  ["kv:read:*", "kv:read:*", true],
  ["kv:read:a:write:b", "kv:read:a:write:b", true],
  ["admin", "locks:write:*", true],
  ["kv:read:a/*", "kv:write:a/b", false],
  ["kv:write:a/*", "kv:write:a", false],
  ["kv:write:a/*", "kv:write:*", false],
  ["kv:write:a", "kv:write:ab", false],
  ["kv:write:a", "kv:write:a*", false],
  ["kv:write:a*b", "kv:write:axb", false],
  ["kv:write:*", "locks:write:a", false],
  ["kv:write:*", "admin", false],
] as const) {
  test(`${right} ${isAllowed ? "covers" : "does not cover"} ${need}`, () => {
    const missing = missingRight([parseRight(right)], [parseRight(need)]);
    assert.is(missing && formatRight(missing), isAllowed ? undefined : need);
  });
}

test("a refusal escapes control characters and shortens long names", () => {
  const text = forbiddenText("a\u001b[2J\u009b", parseRight(`kv:read:\n${"x".repeat(5000)}`));
  assert.match(text, String.raw`"a\u001b[2J\u009b" lacks the right "kv:read:\nxxx`);
  assert.ok(text.length < 400);
});

test("an issued credential is a standard JWT, signed with the first secret", async () => {
  const before = Date.now();
  const text = await issueCredential({
    secret: [SECRET, OTHER_SECRET],
    subject: "app",
    rights: ["admin"],
    ttlMs: 1500,
  });
  const [header, claims, signature] = text.split(".");
  assert.is(signature, createHmac("sha256", SECRET).update(`${header}.${claims}`).digest("base64url"));
  const { expiresAt, ...rest } = await verifyCredential([OTHER_SECRET, SECRET], text, before);
  assert.equal(rest, { subject: "app", rights: ["admin"] });
  assert.ok(expiresAt! >= before + 1500 && expiresAt! <= Date.now() + 1500);
});

for (const [what, changes, text] of [
  ["an empty subject", { subject: "" }, "subject must be"],
  ["one right instead of a list", { rights: "admin" }, "rights must be a list"],
  ...["", "Admin", "kv:read", "kv:read:", "kv:all:a", "*:read:a", ":read:a"].map(
    (right) => [`the right "${right}"`, { rights: [right] }, "is not a right"] as const,
  ),
  ["a negative lifetime", { ttlMs: -1 }, "ttlMs must be"],
  ["a lifetime as text", { ttlMs: "5000" }, 'not "5000"'],
  ["a misspelled lifetime", { ttl: 1000 }, 'no option "ttl"'],
  ["too many rights", { rights: Array(1000).fill("kv:read:a") }, "the limit is 8192"],
] as const) {
  test(`no credential is issued with ${what}`, async () => {
    const options = { secret: SECRET, subject: "app", rights: [], ...changes } as never;
    assert.match(await failure(() => issueCredential(options)), new RegExp(`^InvalidOptions: .*${text}`));
  });
}

test("a JWT from another issuer is accepted until the millisecond of its expiry", async () => {
  const text = jwt({ ...CLAIMS, exp: NOW / 1000, nbf: NOW / 1000 + 5, iss: "elsewhere" });
  assert.is((await verifyCredential([SECRET], text, NOW - 1)).expiresAt, NOW);
  assert.match(
    await failure(() => verifyCredential([SECRET], text, NOW)),
    /^Unauthorized: .*"app" expired at 2027-01-15/,
  );
  assert.is((await verifyCredential([SECRET], jwt(CLAIMS), NOW)).expiresAt, undefined);
});

const [header, , signature] = jwt(CLAIMS).split(".");
const widened = jwt({ ...CLAIMS, rights: ["admin"] }).split(".")[1];

for (const [what, text, says] of [
  ["with no signature", jwt(CLAIMS, "none"), "signed with HS256"],
  ["of another algorithm", jwt(CLAIMS, "HS512"), "signed with HS256"],
  ["with changed claims", `${header}.${widened}.${signature}`, "not signed with this cluster's secret"],
  ["that is forged and expired", jwt({ ...CLAIMS, exp: 1 }, "HS256", OTHER_SECRET), "not signed with"],
  ["that expired long ago", jwt({ ...CLAIMS, exp: -1e300 }), "expired at 1970"],
  ["whose expiry is text", jwt({ ...CLAIMS, exp: "never" }), '"exp"'],
  ["that is not valid yet", jwt({ ...CLAIMS, nbf: NOW / 1000 + 3600 }), '"nbf"'],
  ["without a subject", jwt({ rights: [] }), '"sub"'],
  ["without rights", jwt({ sub: "app" }), '"rights"'],
  ["with a malformed right", jwt({ sub: "app", rights: ["kv"] }), "is not a right"],
  ["that is the secret itself", SECRET, "not a JSON Web Token"],
] as const) {
  test(`a credential ${what} is unauthorized`, async () => {
    assert.match(await failure(() => verifyCredential([SECRET], text, NOW)), new RegExp(`^Unauthorized: .*${says}`));
  });
}

test("a signature for one purpose is useless for another, and is no JWT signature", async () => {
  const security = await loadSecurity([SECRET], false);
  const data = new TextEncoder().encode(`${header}.${widened}`);
  const mac = security.sign("session", data);
  assert.ok(security.isSigned("session", data, mac));
  assert.not(security.isSigned("dialer", data, mac));
  assert.not(security.isSigned("session", data, new Uint8Array(0)));
  assert.not(security.isSigned("session", data, mac.subarray(0, 16)));
  const forged = `${header}.${widened}.${Buffer.from(mac).toString("base64url")}`;
  assert.match(await failure(() => security.verify(forged, NOW)), "not signed with");
});

test.run();
