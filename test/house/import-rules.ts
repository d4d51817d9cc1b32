import { type Import, importsOf, type Source } from "./source.ts";

/** The folders of `src`, from the top. Each imports only from itself and from the rows below it. */
export const LAYERS: readonly (readonly string[])[] = [
  ["cli"],
  ["entry", "adapters"],
  ["hosting", "testing"],
  ["services"],
  ["kernel"],
];

/** `transports` imports only the kernel, and is for the rows above the services. */
function breaksLayers(from: string, to: string): boolean {
  const layerOf = (path: string) => (path.startsWith("src/") ? path.split("/")[1] : path.split("/")[0]);
  const rowOf = (layer: string) => LAYERS.findIndex((row) => row.includes(layer === "transports" ? "services" : layer));
  return layerOf(from) !== layerOf(to) && rowOf(layerOf(from)) >= rowOf(layerOf(to));
}

/** The folders that each folder may import, besides itself and `util`. See ARCHITECTURE.md. */
const allowedImports: Readonly<Record<string, readonly string[]>> = {
  util: [],
  protocol: [],
  paxos: ["protocol"],
  config: ["protocol", "paxos"],
  quota: ["protocol"],
  rsm: ["protocol", "paxos", "config", "quota"],
  machine: ["protocol", "quota"],
  time: ["protocol"],
  storage: ["protocol", "time"],
  transports: ["protocol"],
  conformance: ["protocol"],
  // A client's types come from the machine it talks to.
  client: ["protocol", "machine"],
  common: ["protocol", "client"],
  locks: ["protocol", "machine", "client", "common", "quota"],
  kv: ["protocol", "machine", "client", "common"],
  commit: ["protocol", "machine", "client", "locks", "kv", "jobs"],
  gateway: ["protocol", "machine", "locks", "jobs", "commit"],
  assembly: ["protocol", "machine", "quota", "locks", "kv", "jobs", "commit", "gateway"],
  // The type of `job.commit` names locks and keys.
  jobs: ["protocol", "machine", "client", "common", "locks", "kv", "quota"],
  app: ["protocol", "machine", "client", "commit", "assembly", "locks", "kv", "jobs"],
  testing: ["protocol", "machine", "client", "assembly", "locks", "kv", "jobs", "app"],
  auth: ["protocol"],
  channels: ["protocol", "client", "kv"],
  // Each adapter is an entry point, and takes the real clock from `setup`.
  adapters: ["protocol", "client", "locks", "kv", "channels", "setup", "time"],
  replica: ["protocol", "paxos", "config", "rsm", "machine", "storage", "auth", "client", "time"],
  http: [
    "protocol",
    "machine",
    "gateway",
    "assembly",
    "commit",
    "client",
    "locks",
    "kv",
    "jobs",
    "app",
    "common",
    "auth",
    "replica",
  ],
  offline: ["protocol", "rsm", "storage"],
  edge: ["protocol", "machine", "client", "common", "kv", "jobs", "locks"],
};

/** Folders that may import everything except the listed ones. */
const exceptFor: Readonly<Record<string, readonly string[]>> = {
  entry: ["cli"],
  host: ["entry", "cli"],
  setup: ["host", "entry", "cli", "adapters"],
  cli: [],
  "mod.ts": ["cli"],
  simulator: ["setup", "adapters", "entry", "host", "cli", "transports"],
};

function mayImport(from: string, to: string): boolean | undefined {
  return from in exceptFor ? !exceptFor[from]!.includes(to) : allowedImports[from]?.includes(to);
}

/** Each folder, with the other folders that the rules let it import. */
export function importRules(): Map<string, string[]> {
  const folders = Object.keys({ ...allowedImports, ...exceptFor }).filter((folder) => folder !== "mod.ts");
  const isAllowed = (from: string, to: string) => to !== from && (to === "util" || mayImport(from, to));
  return new Map(folders.map((from) => [from, folders.filter((to) => isAllowed(from, to))]));
}

const sockets = ["ws", "isomorphic-ws"];

/** A message for each import that breaks a rule. */
export function brokenImports(source: Source, dependencies: readonly string[]): string[] {
  return importsOf(source).flatMap((one) => {
    const why = one.target === undefined ? whyNotPackage(source.path, one, dependencies) : whyNotFile(source.path, one);
    return why === "" ? [] : [`${source.path} imports "${one.specifier}": ${why}`];
  });
}

function whyNotFile(path: string, { target = "", specifier }: Import): string {
  if (!specifier.endsWith(".ts")) return "write the .ts extension";
  const from = folderOf(path);
  const to = folderOf(target);
  if (from === to) return "";
  if (to === undefined || from === undefined) return "published code may import only published code";
  if (to === "mod.ts") return "mod.ts is for users only";
  if (breaksLayers(path, target)) return "a folder of src imports only from the rows below it";
  if (to === "util") return "";
  const allowed = mayImport(from, to);
  if (allowed === undefined) return `the import rules do not list the folder ${from}`;
  return allowed ? "" : `${from} must not know ${to}`;
}

function whyNotPackage(path: string, { specifier }: Import, dependencies: readonly string[]): string {
  if (specifier.startsWith("node:")) return "";
  // The dashboard's page is bundled with its libraries before it is published.
  if (path.startsWith("src/hosting/http/dashboard/page/") && /^(preact|uplot)(\/|$)/.test(specifier)) return "";
  if (specifier === "@opentelemetry/api" && path === "src/entry/otel.ts") return "";
  if (specifier === "socket.io-adapter" && path === "src/adapters/socket.io.ts") return "";
  if (specifier === "@verrou/core" && path === "src/adapters/verrou.ts") return "";
  if (specifier.startsWith("npm:isomorphic-ws@") && path === "transports/websocket/deno.ts") return "";
  if (!dependencies.some((name) => specifier === name || specifier.startsWith(`${name}/`)))
    return "not in dependencies";
  if (sockets.includes(specifier) && !path.startsWith("transports/websocket"))
    return "only the WebSocket transport may";
  return "";
}

function folderOf(path: string): string | undefined {
  if (path === "mod.ts") return "mod.ts";
  const [top, layer, folder] = path.split("/");
  if (top === "transports") return "transports";
  if (top !== "src") return undefined;
  const hasOwnFiles = !["kernel", "services", "hosting"].includes(layer);
  return hasOwnFiles && !["offline", "simulator", "conformance"].includes(folder) ? layer : folder;
}

/** Files that no entry point reaches. */
export function deadFiles(sources: readonly Source[], entries: readonly string[]): string[] {
  const byPath = new Map(sources.map((source) => [source.path, source]));
  const reached = new Set<string>();
  const visit = (path: string): void => {
    const source = byPath.get(path);
    if (source === undefined || reached.has(path)) return;
    reached.add(path);
    for (const { target } of importsOf(source)) if (target !== undefined) visit(target);
  };
  for (const entry of entries) visit(entry);
  return [...byPath.keys()].filter((path) => !reached.has(path));
}
