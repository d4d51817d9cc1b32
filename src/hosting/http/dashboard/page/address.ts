/**
 * Checks the filters in the page's address. A list that ignored one would show, and offer to change, more than its link
 * has meant.
 * @module
 */
import { JOB_STATES } from "../../../../services/jobs/machine/limits.ts";
import { FILTER_NAMES } from "../api.ts";

/** What is wrong with the parameters after `#tab?`, if anything. */
export function mistakeIn(tab: string, query: URLSearchParams): string | undefined {
  const known = parametersOf(tab, query);
  for (const [name, value] of query) {
    if (!known.includes(name))
      return `There is no filter "${name}" here. This view takes ${known.join(", ") || "none"}.`;
    if (query.getAll(name).length > 1) return `The filter "${name}" can be given only once.`;
    if (name === "state" && !JOB_STATES.some((state) => state === value))
      return `There is no state "${value}". The states are ${JOB_STATES.join(", ")}.`;
    if (name === "session" && !/^[\d.]{1,40}$/.test(value)) return `"${value}" is not the number of a session.`;
    if (tab === "jobs" && value === "") return `The filter "${name}" is empty.`;
  }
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
      return query.has("id") ? ["queue", "id"] : ["queue", "state", ...FILTER_NAMES, "id"];
    default:
      return [];
  }
}
