/**
 * Encodes and decodes the body of an `upgrade` entry, which switches machines to new versions. The body is the value
 * `[[name, from, to], …]`, sorted by name. For a machine that the entry adds, `from` is `ABSENT`.
 * @module
 */
import * as v from "valibot";
import type { MachineVersion } from "../machine.ts";
import { versionOf } from "../machine-versions.ts";
import { decodeValue, encodeValue } from "./values.ts";
import { name, parse, positive, type Schema } from "./wire-schemas.ts";

/** The versions that run before an `upgrade` entry, and those that run after it. */
export interface UpgradeBody {
  readonly from: readonly MachineVersion[];
  readonly to: readonly MachineVersion[];
}

/** Marks a machine that the entry adds. Stored logs contain this number, so it cannot change. */
const ABSENT = Number.MAX_SAFE_INTEGER;

const schema: Schema<[string, number, number][]> = v.array(v.strictTuple([name, positive, positive]));

export function encodeUpgrade({ from, to }: UpgradeBody): Uint8Array {
  return encodeValue(to.map((one) => [one.name, versionOf(from, one.name) || ABSENT, one.version]));
}

/** @throws {ViewstampError} `BadMessage` */
export function decodeUpgrade(body: Uint8Array): UpgradeBody {
  const machines = parse(schema, decodeValue(body), "upgrade");
  return {
    from: machines.filter(([, from]) => from !== ABSENT).map(([of, from]) => ({ name: of, version: from })),
    to: machines.map(([of, , to]) => ({ name: of, version: to })),
  };
}
