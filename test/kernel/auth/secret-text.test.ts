// Secret files as people write them, and credentials that were signed with a mistaken key.
import { SignJWT } from "jose";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { verifyCredential } from "../../../src/hosting/setup/verify-credential.ts";
import { parseSecrets } from "../../../src/kernel/auth/secrets.ts";

const secret = "3d".repeat(32);

test("a comment or a heading is skipped", () => {
  const title = "the secret of the production cluster, Berlin";
  const marked = ["# T", "// T", "; T", "-- T", "/* T */", "<!-- T -->", "REM T", "T:", "[T]", "== T =="];
  const rules = [..."-/*_"].map((mark) => mark.repeat(40));
  for (const heading of [...marked.map((form) => form.replace("T", title)), ...rules, "// prod", "secret:"])
    for (const end of ["\n", "\r\n", "\r"])
      assert.equal(parseSecrets(["", heading, secret, ""].join(end)), [secret], heading);
});

test("a line of prose beside a secret is refused, and never shown", () => {
  for (const prose of [
    "This is the secret of the production cluster",
    "https://wiki.example.com/runbooks/cluster",
    "secret-of-the-production-cluster-in-berlin",
    "本番クラスタの秘密鍵です。他の人と共有しないでください。更新は毎年行います。",
  ])
    for (const [line, text] of [`${prose}\n${secret}`, `${secret}\n${prose}`].entries())
      assert.throws(
        () => parseSecrets(text, "the file"),
        ({ message }) => message.startsWith(`the file has text in line ${line + 1}`) && !message.includes(prose),
      );
});

test("a passphrase works alone, and beside another secret on its line", () => {
  const passphrase = "correct horse battery staple and more";
  for (const secrets of [["// a passphrase that is the only line of its file"], [passphrase], [passphrase, secret]])
    assert.equal(parseSecrets(`# production\n${secrets.join(",")}\n`), secrets);
});

test("a list of random secrets is no heading, whatever its first and last characters", () => {
  const listed = [`//${"Ab+".repeat(14)}`, `${"x7!".repeat(14)}:`];
  assert.equal(parseSecrets(`${listed.join(", ")}\n${secret}`), [...listed, secret]);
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
