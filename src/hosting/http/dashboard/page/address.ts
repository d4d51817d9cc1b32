/**
 * Checks the filters in the page's address. A list that ignored one would show, and offer to change, more than its link
 * has meant.
 * @module
 */
import { JOB_STATES } from "../../../../services/jobs/machine/limits.ts";
import { FILTER_NAMES } from "../api.ts";

const PARAMETERS: ReadonlyMap<string, readonly string[]> = new Map([
  ["overview", []],
  ["locks", ["session"]],
  ["sessions", []],
  ["keys", ["folder", "key"]],
  ["jobs", ["queue", "schedule", "state", ...FILTER_NAMES, "awaiting", "id"]],
  ["machines", ["machine", "table"]],
]);

/** What is wrong if a filter stands anywhere but after `#tab?`. Both arguments are as in `location`. */
export function misplacedIn(search: string, hash: string): string | undefined {
  const [, tab = "", rest = ""] = /^#?([a-z]*)(.*)/is.exec(hash)!;
  const known = PARAMETERS.get(tab);
  if (known === undefined)
    return /^\?./.test(rest)
      ? `There is no tab "${tab}". The tabs are ${[...PARAMETERS.keys()].join(", ")}.`
      : undefined;
  if (/^[^?]./.test(rest)) return `The filters must follow a question mark, as in #${tab}?name=value.`;
  // Proxies and links add parameters of their own, also a `state` or a `session` after a sign-in.
  for (const [name, value] of new URLSearchParams(search))
    if (known.includes(name) && valueMistake(name, value) === undefined)
      return `The filter "${name}" stands before the #. Move it after #${tab}? in the address, or remove it.`;
  return undefined;
}

/** What is wrong with the parameters after `#tab?`, if anything. */
export function mistakeIn(tab: string, query: URLSearchParams): string | undefined {
  const known = parametersOf(tab, query);
  for (const [name, value] of query) {
    if (!known.includes(name))
      return `There is no filter "${name}" here. This view takes ${known.join(", ") || "none"}.`;
    if (query.getAll(name).length > 1) return `The filter "${name}" can be given only once.`;
    const mistake = valueMistake(name, value);
    if (mistake !== undefined) return mistake;
    if (tab === "jobs" && value === "") return `The filter "${name}" is empty.`;
  }
  return undefined;
}

function valueMistake(name: string, value: string): string | undefined {
  if (name === "state" && !JOB_STATES.some((state) => state === value))
    return `There is no state "${value}". The states are ${JOB_STATES.join(", ")}.`;
  if (name === "awaiting" && value !== "any")
    return 'The filter "awaiting" can only be "any". To name a message, use "awaits".';
  if (name === "session" && !/^[\d.]{1,40}$/.test(value)) return `"${value}" is not the number of a session.`;
  return undefined;
}

function parametersOf(tab: string, query: URLSearchParams): readonly string[] {
  switch (tab) {
    case "locks":
      return ["session"];
    case "keys":
      return query.has("key") ? ["key"] : ["folder", "key"];
    case "machines":
      return query.has("table") ? ["machine", "table"] : [];
    case "jobs":
      if (!query.has("queue")) return ["queue", "schedule"];
      return query.has("id") ? ["queue", "id"] : ["queue", "state", ...FILTER_NAMES, "awaiting", "id"];
    default:
      return [];
  }
}
