/**
 * How the sentences name things.
 * @module
 */
import type { Ballot } from "viewstamp/kernel";

const conjunction = new Intl.ListFormat("en-GB");

/** "a, b and c". */
export const list = (names: Iterable<string>): string => conjunction.format([...names].sort()) || "no node";

export const count = (number: number, noun: string): string => `${number} ${noun}${number === 1 ? "" : "s"}`;

export const tokenName = (token: number | bigint): string => `token ${token.toLocaleString("en")}`;

export const ballotName = ({ round, node }: Ballot): string => `(${round}, ${node})`;

export const viewstampName = ({ vid, seqno }: { vid: number; seqno: number }): string => `${vid}.${seqno}`;

/** Joins the sentences that apply. */
export const sentences = (...all: readonly (string | false | undefined)[]): string => all.filter(Boolean).join(" ");
