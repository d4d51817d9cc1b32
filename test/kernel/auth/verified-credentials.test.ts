// The law: a node that has verified a credential before gives the same verdict as one that has not.
import { SignJWT } from "jose";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { loadSecurity } from "../../../src/hosting/setup/platform.ts";
import { VerifiedCredentials } from "../../../src/kernel/auth/verified-credentials.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";

const secret = "0123456789abcdef".repeat(4);
const START_S = 1_800_000_000;

function signed(claims: object, key = secret): Promise<string> {
  const jwt = new SignJWT({ rights: ["kv:read:*"], ...claims }).setProtectedHeader({ alg: "HS256" });
  return jwt.sign(new TextEncoder().encode(key));
}

test("verdicts do not depend on earlier ones, wherever the clock jumps", async () => {
  const credentials = await Promise.all([
    signed({ sub: "for ever" }),
    signed({ sub: "expires", exp: START_S + 100 }),
    signed({ sub: "window", nbf: START_S + 160, exp: START_S + 200 }),
    signed({ sub: "for ever" }, `${secret}0`),
  ]);
  const used = await loadSecurity([secret], false);
  const random = new SeededRandom(1);
  const kinds = new Set<string>();
  for (let round = 0; round < 200; round++) {
    const at = round % credentials.length;
    const now = (START_S + Math.floor(random.next() * 30) * 10) * 1000;
    const [got, wanted] = await Promise.all(
      [used, await loadSecurity([secret], false)].map((one) => one.verify(credentials[at], now).catch(String)),
    );
    assert.equal(got, wanted);
    kinds.add(`${at} ${typeof got}`);
  }
  assert.is(kinds.size, 6);
});

test("only the newest credentials are remembered", () => {
  const verified = new VerifiedCredentials();
  const credentials = Array.from({ length: 1000 }, (_, at) => `${at}`.padStart(1024, "x"));
  for (const one of credentials) verified.add(one, 0, { subject: "s", rights: [], expiresAt: undefined });
  assert.equal(
    credentials.filter((one) => verified.get(one, 0) !== undefined),
    credentials.slice(-128),
  );
});

test.run();
