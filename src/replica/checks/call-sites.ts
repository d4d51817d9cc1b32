/**
 * Finds the place in the source from which a function was called, and what is written there.
 * @module
 */

interface DenoGlobal {
  readonly permissions: { querySync(permission: { name: string }): { readonly state: string } };
}

/** The results of `clockReadAt`. The program's text bounds their number. */
const clockReads: Map<string, string | undefined> = new Map();

/** The `FILE:LINE:COLUMN` of the running call of `callee`. */
export function callSiteOf(callee: (...given: never[]) => unknown): string | undefined {
  const trace: { stack?: unknown } = {};
  const { stackTraceLimit } = Error;
  // Each frame takes time to format. On Bun, the first may have no place.
  Error.stackTraceLimit = 2;
  try {
    Error.captureStackTrace(trace, callee);
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
  return /\n\s*at (?:[^\n(/\\]* \()?([^\n]+:\d+:\d+)/.exec(String(trace.stack))?.[1];
}

/**
 * `new Date()` or `Date()`, if that is how the source uses `Date` at this site.
 * @throws the first time, if the file cannot be read
 */
export function clockReadAt(site: string): string | undefined {
  if (clockReads.has(site)) return clockReads.get(site);
  clockReads.set(site, undefined);
  // Deno would stop and prompt.
  const permission = (globalThis as { Deno?: DenoGlobal }).Deno?.permissions.querySync({ name: "read" });
  if (permission !== undefined && permission.state !== "granted") return undefined;
  const [, file = "", line, column] = /^(.+):(\d+):(\d+)$/.exec(site) ?? [];
  const { readFileSync } = globalThis.process.getBuiltinModule("node:fs");
  const lines = readFileSync(file.startsWith("file:") ? new URL(file) : file, "utf8").split("\n");
  clockReads.set(site, clockReadIn(lines.slice(Number(line) - 1).join("\n"), Number(column) - 1));
  return clockReads.get(site);
}

/** An engine points at the name, at its `new`, at the start of its statement, or later in an arrow function's body. */
function clockReadIn(text: string, at: number): string | undefined {
  // Bun points just past this form.
  if (text.endsWith("new Date()", at)) return "new Date()";
  const isExact = /^(new\s+)?Date\b/.test(text.slice(at));
  const start = isExact ? at : 1 + Math.max(...["=>", ";", "{"].map((mark) => text.lastIndexOf(mark, at - 1)));
  const tokens = /\/\/.*|\/\*[\s\S]*?\*\/|\bDate\b|[);]/g;
  tokens.lastIndex = start;
  for (const { 0: token, index } of text.matchAll(tokens)) {
    // Any call that precedes the name would have given it a position of its own.
    if (token.length === 1 && index >= at) break;
    if (token !== "Date") continue;
    if (!/\bnew\s+$/.test(text.slice(0, index))) return text.startsWith("Date()", index) ? "Date()" : undefined;
    // A minifier drops the empty parentheses.
    return /^Date\s*(\(\s*\)|[^\s(.])/.test(text.slice(index)) ? "new Date()" : undefined;
  }
  return undefined;
}
