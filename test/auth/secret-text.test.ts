// Secret files as people write them, and credentials that were signed with a mistaken key.
import { SignJWT } from "jose";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { verifyCredential } from "../../src/auth/credentials.ts";
import { parseSecrets, secretWarnings } from "../../src/auth/secrets.ts";

const secret = "3d".repeat(32);

function read(text: string) {
  const warnings = [...secretWarnings(text, "the file")];
  const secrets = parseSecrets(text, "the file");
  for (const one of secrets) assert.not.match(warnings.join(), one);
  return { secrets, warnings: warnings.join("\n") };
}

test("a heading is skipped, with the advice to reissue credentials", () => {
  const title = "the secret of the production cluster, Berlin";
  const marked = ["// T", "; T", "-- T", "/* T */", "<!-- T -->", "REM T", "T:", "[T]", "== T =="];
  const rules = [..."-/*_"].map((mark) => mark.repeat(40));
  for (const heading of [...marked.map((form) => form.replace("T", title)), ...rules]) {
    const { secrets, warnings } = read(`\r\n${heading}\r\n${secret}\r\n`);
    assert.equal(secrets, [secret], heading);
    assert.match(warnings, /^the file has a heading in line 2.*need reissuing$/);
  }
});

test("comments and headings too short to have signed anything need no warning", () => {
  for (const heading of ["# the secret of the production cluster", "// prod", "secret:", "[viewstamp]"])
    assert.equal(read(`${heading}\n${secret}`), { secrets: [secret], warnings: "" });
});

test("a passphrase keeps working, with a warning", () => {
  const texts = [
    ["// a passphrase that is the only line of its file"],
    ["correct horse battery staple and more", secret],
    [`//${"Ab+".repeat(14)}`, secret],
  ];
  for (const lines of texts) {
    const { secrets, warnings } = read(lines.join("\n"));
    assert.equal(secrets, lines);
    assert.match(warnings, /^the file has text in line 1 that "viewstamp secret" would not print[^\n]*$/);
  }
});

test("a list of random secrets is no heading, whatever its first and last characters", () => {
  const listed = [`//${"Ab+".repeat(14)}`, `${"x7!".repeat(14)}:`];
  assert.equal(read(`${listed.join(", ")}\n${secret}`).secrets, [...listed, secret]);
});

test("a refusal names the mistake in the signing key", async () => {
  const keys = [
    [Buffer.from(`${secret}\n`), /line end/],
    [Buffer.from(`${secret}\r\n`), /line end/],
    [Buffer.from(secret, "hex"), /hexadecimal digits/],
    [Buffer.from("4e".repeat(32)), /not signed with this cluster's secret/],
  ] as const;
  for (const [key, cause] of keys) {
    const credential = await new SignJWT({ sub: "app", rights: [] }).setProtectedHeader({ alg: "HS256" }).sign(key);
    const error = await verifyCredential([secret], credential, Date.now()).catch((error) => error);
    assert.is(error.code, "Unauthorized");
    assert.match(error.message, cause);
  }
});

test.run();
