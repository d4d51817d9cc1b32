// Issues X.509 certificates (RFC 5280) for tests, so that they need no openssl and no stored certificate can expire.
import { generateKeyPairSync, type KeyObject, randomBytes, sign } from "node:crypto";

export interface Authority {
  /** Its own certificate, for `tls.ca`. */
  readonly pem: string;
  /** `hosts` are names or IPv4 addresses. A negative `days` gives an expired certificate. */
  issue(hosts?: readonly string[], days?: number): { cert: string; key: string };
  /** An authority that this one has signed. */
  intermediate(days?: number): Authority;
}

const newIdentity = () => ({
  ...newKeys(),
  issuer: name(`viewstamp test authority ${randomBytes(4).toString("hex")}`),
});

export function authority({ publicKey, privateKey, issuer } = newIdentity(), pem?: string): Authority {
  const isAuthority = [extension(BASIC_CONSTRAINTS, sequence(der(0x01, hex("ff"))))];
  const certify = (subject: Buffer, key: KeyObject, days: number, extensions: Buffer[]): string => {
    const body = sequence(
      der(0xa0, der(0x02, hex("02"))),
      der(0x02, hex("01"), randomBytes(8)),
      ECDSA_WITH_SHA256,
      issuer,
      sequence(time(-30), time(days)),
      subject,
      key.export({ type: "spki", format: "der" }),
      der(0xa3, sequence(...extensions)),
    );
    const signed = sequence(body, ECDSA_WITH_SHA256, der(0x03, hex("00"), sign("sha256", body, privateKey)));
    const lines = signed.toString("base64").match(/.{1,64}/g)!;
    return `-----BEGIN CERTIFICATE-----\n${lines.join("\n")}\n-----END CERTIFICATE-----\n`;
  };
  return {
    pem: pem ?? certify(issuer, publicKey, 30, isAuthority),
    intermediate(days = 30) {
      const identity = newIdentity();
      return authority(identity, certify(identity.issuer, identity.publicKey, days, isAuthority));
    },
    issue(hosts = ["localhost", "127.0.0.1"], days = 30) {
      const keys = newKeys();
      const names = extension(SUBJECT_ALT_NAME, sequence(...hosts.map(altName)));
      const cert = certify(name("viewstamp test node"), keys.publicKey, days, [names]);
      return { cert, key: keys.privateKey.export({ type: "pkcs8", format: "pem" }) as string };
    },
  };
}

const newKeys = () => generateKeyPairSync("ec", { namedCurve: "P-256" });
const hex = (text: string): Buffer => Buffer.from(text, "hex");
const sequence = (...parts: Buffer[]): Buffer => der(0x30, ...parts);

function der(tag: number, ...parts: Buffer[]): Buffer {
  const body = Buffer.concat(parts);
  const size = body.length;
  const length = size < 0x80 ? [size] : size < 0x100 ? [0x81, size] : [0x82, size >> 8, size & 0xff];
  return Buffer.concat([Buffer.from([tag, ...length]), body]);
}

const ECDSA_WITH_SHA256 = sequence(der(0x06, hex("2a8648ce3d040302")));
const COMMON_NAME = der(0x06, hex("550403"));
const BASIC_CONSTRAINTS = der(0x06, hex("551d13"));
const SUBJECT_ALT_NAME = der(0x06, hex("551d11"));

const name = (text: string): Buffer => sequence(der(0x31, sequence(COMMON_NAME, der(0x0c, Buffer.from(text)))));
const extension = (id: Buffer, value: Buffer): Buffer => sequence(id, der(0x04, value));
const altName = (host: string): Buffer =>
  /^[\d.]+$/.test(host) ? der(0x87, Buffer.from(host.split(".").map(Number))) : der(0x82, Buffer.from(host));

/** Years before 2050 must be written with two digits, and later ones with four. */
function time(daysFromNow: number): Buffer {
  const digits = new Date(Date.now() + daysFromNow * 86_400_000).toISOString().replace(/\D/g, "").slice(0, 14);
  return digits < "2050" ? der(0x17, Buffer.from(`${digits.slice(2)}Z`)) : der(0x18, Buffer.from(`${digits}Z`));
}
