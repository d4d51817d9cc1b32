/**
 * The route `GET /v1/locks`.
 * @module
 */

import { type HttpReply, jsonReply } from "../../../kernel/protocol/http.ts";
import {
  type ListCursor,
  type Listed,
  type ListPage,
  LOCK_MACHINE,
  MAX_NAME_LENGTH,
} from "../../../services/locks/machine/messages.ts";
import { shownName } from "../../../services/locks/machine/names.ts";
import { invalidInput } from "../errors.ts";
import type { ApiCaller } from "./caller.ts";
import { parametersOf, wholeNumber } from "./request.ts";

export const DEFAULT_LIMIT = 100;
export const MAX_LIMIT = 1000;

export async function listLocks(caller: ApiCaller): Promise<HttpReply> {
  const { prefix = "", after, limit } = parametersOf(caller.request, ["prefix", "after", "limit"]);
  const input: ListCursor = { ...cursorOf(after), limit: wholeNumber("limit", limit, 1, MAX_LIMIT) ?? DEFAULT_LIMIT };
  const call = { machine: LOCK_MACHINE.name, name: "list", input, version: 1 };
  const { requests, next } = (await caller.ask(call, prefix)) as ListPage;
  return jsonReply({
    held: requests.filter(({ token }) => token !== undefined).map(entryOf),
    pending: requests.filter(({ token }) => token === undefined).map(entryOf),
    next: next && `${next.index}:${next.name}`,
  });
}

function cursorOf(after: string = "0:"): ListCursor {
  const [, index, name] = /^(\d{1,15}):(.*)$/s.exec(after) ?? [];
  if (name !== undefined && name.length <= MAX_NAME_LENGTH) return { name, index: Number(index) };
  throw invalidInput("after must be the next of the previous page");
}

function entryOf({ name, mode, owner, ageMs, token, kept, permits, availableInMs }: Listed): object {
  const cached = kept === undefined ? undefined : true;
  return {
    name: shownName(name),
    mode,
    owner,
    ageMs: Math.round(ageMs),
    token: token?.toString(),
    cached,
    permits,
    availableInMs,
  };
}
