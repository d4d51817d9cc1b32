// Histories of registers, drawn: long ones of many clients, and small ones with a search that leaves nothing out.

import type { Random } from "../../../src/testing/simulator/world/random.ts";
import type { HistoryEntry, RegisterOp } from "./checkers/history.ts";

type Entry = HistoryEntry<RegisterOp>;

const CLIENTS = 50;
const KEYS = 10;
const OPS = 1800;
const MAX_MS = 40;

/** What the clients of ten registers were told: each call takes effect at some moment between its call and its end. */
export function generateHistories(random: Random): Entry[][] {
  const calls = Array.from({ length: CLIENTS }, (_, client) => {
    let now = random.between(0, MAX_MS);
    return Array.from({ length: OPS / CLIENTS }, (_, number) => {
      const call = now;
      now += random.between(1, MAX_MS);
      return { client, call, end: now, moment: random.between(call, now), text: `x ${client} ${number} y` };
    });
  }).flat();
  const registers = Array.from({ length: KEYS }, () => ({ value: null as string | null, history: [] as Entry[] }));
  for (const { client, call, end, text } of calls.sort((a, b) => a.moment - b.moment)) {
    const register = random.pick(registers);
    const type = random.pick(["get", "get", "get", "get", "put", "append", "append", "append", "append"] as const);
    if (type === "put") register.value = text;
    if (type === "append") register.value = (register.value ?? "") + text;
    const op: RegisterOp = type === "get" ? { type, value: register.value } : { type, value: text };
    register.history.push({ client, call, end, op });
  }
  return registers.map(({ history }) => history);
}

function readBy({ op }: Entry): string | null | undefined {
  return op.type === "get" ? op.value : undefined;
}

/** One read is given what an earlier one saw, though another value was seen between them. */
export function withStaleRead(history: readonly Entry[], random: Random): Entry[] {
  const reads = history.filter(({ op }) => op.type === "get");
  const isBetween = (between: Entry, before: Entry, after: Entry): boolean =>
    between.call > before.end! && between.end! < after.call && readBy(between) !== readBy(before);
  const stale = reads.flatMap((after) => {
    const before = reads.findLast((one) => reads.some((between) => isBetween(between, one, after)));
    return before === undefined ? [] : [{ after, op: before.op }];
  });
  const { after, op } = random.pick(stale);
  return history.map((entry) => (entry === after ? { ...entry, op } : entry));
}

const TEXTS = ["a", "b", "ab", null];

/** A few calls of every kind that overlap, told anything. */
export function generateSmallHistory(random: Random): Entry[] {
  const kinds = random.pick([
    ["get", "put", "append"],
    ["get", "put", "cas"],
  ]);
  return Array.from({ length: random.integer(2, 6) }, (_, client) => {
    const call = random.integer(0, 10);
    const end = random.chance(0.1) ? undefined : call + random.integer(0, 10);
    return { client, call, end, op: drawOp(random, random.pick(kinds), end !== undefined) };
  });
}

function drawOp(random: Random, kind: string, isAnswered: boolean): RegisterOp {
  const [value, other] = [random.pick(TEXTS), random.pick(TEXTS)];
  const found = isAnswered && random.chance(0.3) ? { found: other } : {};
  if (kind === "get") return { type: "get", value };
  if (kind === "append") return { type: "append", value: value ?? "b" };
  if (kind === "cas") return { type: "cas", from: value, to: other, done: !isAnswered || random.chance(0.5), ...found };
  return { type: "put", value, ...(isAnswered && random.chance(0.2) ? { hadValue: true } : found) };
}

/** Whether these can have happened one after another, in an order that their times allow. */
export function hasOrder(left: readonly Entry[], value: string | null): boolean {
  if (left.every(({ end }) => end === undefined)) return true;
  const firstEnd = Math.min(...left.map(({ end }) => end ?? Number.POSITIVE_INFINITY));
  return left.some((entry) => {
    if (entry.call > firstEnd) return false;
    const after = valueAfter(entry.op, value);
    if (after === undefined) return false;
    return hasOrder(
      left.filter((one) => one !== entry),
      after,
    );
  });
}

function valueAfter(op: RegisterOp, value: string | null): string | null | undefined {
  if (op.type === "append") return (value ?? "") + op.value;
  if (op.type === "get") return op.value === value ? value : undefined;
  if (op.found !== undefined && op.found !== value) return undefined;
  if (op.type === "put") return op.hadValue && value === null ? undefined : op.value;
  if (op.done !== (op.from === value)) return undefined;
  return op.done ? op.to : value;
}
