/**
 * `viewstamp put`, `get`, `delete` and `list`: the key-value store from a shell.
 * @module
 */
import { connect } from "../../entry/client.ts";
import { unlessThrown } from "../../kernel/util/unless-thrown.ts";
import { entriesOf } from "../../services/kv/client/entries.ts";
import { type KvEntry, type KvValue, kv, MAX_VALUE_BYTES } from "../../services/kv/machine.ts";
import { MAX_TTL_MS } from "../../services/kv/values.ts";
import type { Arguments } from "../arguments.ts";
import { type Command, jsonOption } from "../command.ts";
import { accessOf, clientOptions, timeoutOf, timeoutOption } from "../connection.ts";
import { exitCode, UsageError } from "../exit-codes.ts";
import { inputBytes } from "../json-input.ts";
import type { OptionSpec } from "../option-spec.ts";
import { noSuch, type Terminal } from "../output/terminal.ts";

const localOption: OptionSpec = { type: "boolean", help: "read from any replica; the result may be out of date" };

export const put: Command = {
  name: "put",
  summary: "Set a key and print its new version",
  positionals: ["KEY", "[VALUE]"],
  expects: () => 2,
  options: clientOptions({
    "timeout-ms": timeoutOption,
    "ttl-ms": { type: "string", value: "MS", help: "delete the key after MS (default: keep it)" },
    "never-early": { type: "boolean", help: "a wrong date cannot end --ttl-ms early, but a reboot can make it late" },
    bytes: { type: "boolean", help: "store the value as bytes, even if it is text" },
    json: jsonOption,
  }),
  details: [
    "Without VALUE, the value is read from standard input and stored exactly: as text if it is valid UTF-8, " +
      'otherwise as bytes. A VALUE of "-" stores "-".',
    "Put a key or value that begins with a dash after --, as in: put --cluster LIST -- -key -5",
  ],
  run: async (args, terminal) => {
    const [key = "", given] = args.positionals;
    const ttlMs = args.has("ttl-ms") ? args.integer("ttl-ms", undefined, 1, MAX_TTL_MS) : undefined;
    const neverEarly = args.has("never-early");
    if (neverEarly && ttlMs === undefined) throw new UsageError("--never-early needs --ttl-ms");
    const input = given ?? (await standardInput());
    const value = args.has("bytes") ? new Uint8Array(Buffer.from(input)) : textIfValid(input);
    if (typeof value === "string" && value.length > MAX_VALUE_BYTES / 2)
      throw new UsageError(
        `the value has ${value.length} characters, and the limit for text is ${MAX_VALUE_BYTES / 2}; ` +
          `with --bytes it is ${MAX_VALUE_BYTES} bytes`,
      );
    await using client = await connectFor(args);
    const { version } = await client.put({ key, value, ttlMs, neverEarly }, { timeoutMs: timeoutOf(args) });
    terminal.data(args.has("json") ? JSON.stringify({ key, version }) : String(version));
    return exitCode.ok;
  },
};

export const get: Command = {
  name: "get",
  summary: "Print the value of a key",
  positionals: ["KEY"],
  options: clientOptions({
    "timeout-ms": timeoutOption,
    local: localOption,
    json: { type: "boolean", help: "print the key, value and version as one JSON object, with bytes in base64" },
  }),
  details: [
    "Into a pipe or a file the value is written exactly. On a terminal, control characters are escaped and " +
      "a line end is added. The exit code is 5 if the key does not exist.",
  ],
  run: async (args, terminal) => {
    const [key = ""] = args.positionals;
    await using client = await connectFor(args);
    const found = await client.get(key, readOptionsOf(args));
    if (found === undefined) return noSuch(terminal, "key", key);
    if (args.has("json")) terminal.data(entryJson({ key, ...found }));
    else terminal.value(found.value);
    return exitCode.ok;
  },
};

export const remove: Command = {
  name: "delete",
  summary: "Delete a key, or all keys with a prefix",
  positionals: ["KEY"],
  options: clientOptions({
    prefix: { type: "boolean", help: "delete every key that begins with KEY, and print their number" },
    "timeout-ms": timeoutOption,
    json: jsonOption,
  }),
  details: [
    "The exit code is 5 if the key did not exist. With --prefix it is 0 even if no key matched, and keys are deleted " +
      "in batches of 1000, so other clients may see a part of them gone.",
  ],
  run: async (args, terminal) => {
    const [key = ""] = args.positionals;
    if (args.has("prefix")) return await removePrefix(key, args, terminal);
    await using client = await connectFor(args);
    const deleted = await client.delete(key, { timeoutMs: timeoutOf(args) });
    if (args.has("json")) terminal.data(JSON.stringify({ key, deleted }));
    return deleted ? exitCode.ok : noSuch(terminal, "key", key);
  },
};

export const list: Command = {
  name: "list",
  summary: "Print the keys that begin with a prefix, in order",
  positionals: ["[PREFIX]"],
  options: clientOptions({
    "timeout-ms": timeoutOption,
    local: localOption,
    json: { type: "boolean", help: "print one JSON object per line, with the key, value and version" },
  }),
  details: [
    "Keys are read in pages, so a long list is not a snapshot of one moment. Control characters in keys are " +
      "escaped; use --json for the exact keys.",
  ],
  run: async (args, terminal) => {
    const [prefix = ""] = args.positionals;
    await using client = await connectFor(args);
    for await (const entry of entriesOf(client, { prefix }, readOptionsOf(args)))
      terminal.data(args.has("json") ? entryJson(entry) : entry.key);
    return exitCode.ok;
  },
};

/** An empty prefix is refused, so that `delete --prefix "$UNSET"` in a script does not erase the store. */
async function removePrefix(prefix: string, args: Arguments, terminal: Terminal): Promise<number> {
  if (prefix === "") throw new UsageError("the prefix is empty, which would delete every key; give a prefix");
  await using client = await connectFor(args);
  const { deleted } = await client.deletePrefix(prefix);
  terminal.data(args.has("json") ? JSON.stringify({ prefix, deleted }) : String(deleted));
  return exitCode.ok;
}

function connectFor(args: Arguments) {
  return connect({ ...accessOf(args), machine: kv, timeoutMs: timeoutOf(args) });
}

function readOptionsOf(args: Arguments): { timeoutMs: number; consistency: "local" | "linearizable" } {
  return { timeoutMs: timeoutOf(args), consistency: args.has("local") ? "local" : "linearizable" };
}

function entryJson({ key, value, version }: KvEntry): string {
  const shown = typeof value === "string" ? value : { base64: value.toBase64() };
  return JSON.stringify({ key, value: shown, version });
}

/** Empty input is refused, so that `put KEY $UNSET` in a script does not erase the value. */
async function standardInput(): Promise<Uint8Array> {
  const bytes = process.stdin.isTTY ? [] : await inputBytes(MAX_VALUE_BYTES, "the limit for a value");
  if (bytes.length > 0) return new Uint8Array(bytes);
  throw new UsageError('VALUE is missing; give it as an argument ("" for an empty one) or pipe it to standard input');
}

function textIfValid(input: KvValue): KvValue {
  if (typeof input === "string") return input;
  return unlessThrown(() => new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(input)) ?? input;
}
