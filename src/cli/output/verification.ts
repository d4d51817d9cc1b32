/**
 * The outcome of `status --verify`.
 * @module
 */
import type { Digest } from "../../kernel/protocol/client-messages.ts";
import type { Style } from "./terminal.ts";

/** A node's digest, or why there is none. */
export interface NodeDigest {
  readonly id: string;
  readonly digest: Digest | undefined;
  readonly reason: string;
}

export interface Verification {
  /** The log index at which the states were compared. */
  readonly seqno: number;
  /** The nodes whose state equals the primary's, the primary included. */
  readonly equal: readonly string[];
  /** The nodes whose state differs, with the machines that differ. `sessions` covers replies and sessions. */
  readonly different: readonly {
    readonly id: string;
    readonly machines: readonly string[];
    readonly sessions: boolean;
  }[];
  readonly unchecked: readonly { readonly id: string; readonly reason: string }[];
}

export function verificationOf(answers: readonly NodeDigest[], primary: string | undefined): Verification {
  const expected = answers.find(({ id }) => id === primary)?.digest;
  const compared = answers.flatMap(({ id, digest }) => {
    if (digest === undefined || expected === undefined) return [];
    const names = new Set([...expected.machines, ...digest.machines].map(({ name }) => name));
    const machines = [...names].filter((name) => digestIn(digest, name) !== digestIn(expected, name));
    return [{ id, machines, sessions: digest.sessions !== expected.sessions }];
  });
  const different = compared.filter(({ machines, sessions }) => sessions || machines.length > 0);
  return {
    seqno: expected?.seqno ?? 0,
    equal: compared.filter((one) => !different.includes(one)).map(({ id }) => id),
    different,
    unchecked: answers.filter(({ digest }) => digest === undefined).map(({ id, reason }) => ({ id, reason })),
  };
}

function digestIn({ machines }: Digest, name: string): number | undefined {
  return machines.find((one) => one.name === name)?.digest;
}

export function verificationLines({ seqno, equal, different, unchecked }: Verification, style: Style): string[] {
  const isWhole = different.length + unchecked.length === 0;
  const head = `at log index ${seqno}, these nodes have the primary's state: ${equal.join(" ")}`;
  return [
    "",
    isWhole ? style.green(head) : head,
    ...different.map(({ id, machines, sessions }) => {
      const parts = [...machines.map((name) => `machine ${name}`), ...(sessions ? ["sessions or replies"] : [])];
      return style.red(`${id}: differs from the primary in ${parts.join(", ")}`);
    }),
    ...unchecked.map(({ id, reason }) => style.yellow(`${id}: not compared: ${reason}`)),
  ];
}
