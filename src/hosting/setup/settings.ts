/**
 * The settings that `open` and `serve` share. Each is an option of `open`, a flag of `serve`, and a variable of both.
 * @module
 */
import { normalizeAddress } from "../../kernel/client/connection/cluster-list.ts";
import { checkWhole, variableSwitch } from "../../kernel/protocol/option-checks.ts";
import { CORE_OPTIONS, type TuningOptions } from "../../kernel/protocol/options.ts";
import { kebab } from "../../kernel/util/spelling.ts";
import type { OpenOptions } from "./open-options.ts";
import type { SettingSource } from "./setting-source.ts";

export interface NodeSetting {
  /** Default: the option's name with dashes. The switch `no-x` turns its option off. */
  readonly flag?: string | undefined;
  /** The placeholder in the help, which also gives the type. A switch has none. */
  readonly value?: "ID" | "LIST" | "DIR" | "URL" | "N" | "MS";
  readonly help: string;
}

export const NODE_SETTINGS: Readonly<Record<string, NodeSetting>> = {
  id: { value: "ID", help: "this node's id" },
  cluster: { value: "LIST", help: "every node: a=ws://host:7001,b=…,c=…" },
  data: { value: "DIR", help: "store the data in DIR, one directory per node" },
  create: { flag: "no-create", help: "refuse a --data directory without a node's data, such as an unmounted volume" },
  inlineSync: {
    flag: "no-inline-sync",
    help: "never sync on the event loop, so that probes answer while the disk hangs",
  },
  listen: { value: "URL", help: "listen at URL, or only at another port (default: this node's address in --cluster)" },
  advertise: { value: "URL", help: "the address at which others reach this node (default: its address in --cluster)" },
  allowAnonymous: { help: "give every right to nodes and clients without proof, as while adding a secret" },
  origins: {
    value: "LIST",
    help: "web origins that may connect: https://app.example,…, localhost or * (default none)",
  },
  idleTimeoutMs: {
    value: "MS",
    help: "close an HTTP connection that makes no progress for MS; keep it above a proxy's idle timeout (default 75000)",
  },
  maxClients: {
    value: "N",
    help: "the most client connections at once; the open file limit may lower it (default 10000)",
  },
  ...Object.fromEntries(
    Object.entries(CORE_OPTIONS).map(([name, { flag, help, default: value, defaultText = value }]) => [
      name,
      { flag, value: "N", help: `${help} (default ${defaultText})` },
    ]),
  ),
};

export interface Settings
  extends Partial<TuningOptions>,
    Pick<OpenOptions, "id" | "data" | "create" | "advertise" | "allowAnonymous" | "origins" | "idleTimeoutMs"> {
  readonly inlineSync?: boolean | undefined;
}

/** The name of an option's flag, from which that of its variable follows. */
export function flagOf(option: string): string {
  return NODE_SETTINGS[option]?.flag ?? kebab(option);
}

/** The options among `names` that the source sets. The node checks their values, which depend on each other. */
export function readSettings(source: SettingSource, names: readonly string[] = Object.keys(NODE_SETTINGS)): Settings {
  return Object.fromEntries(
    names.flatMap((name) => {
      const text = source.text(flagOf(name));
      return text === undefined ? [] : [[name, parsed(name, text)]];
    }),
  );
}

function parsed(name: string, text: string): unknown {
  const flag = flagOf(name);
  const { value } = NODE_SETTINGS[name] ?? { value: "N" };
  if (value === undefined) return variableSwitch(flag, text) !== flag.startsWith("no-");
  if (name === "origins") return text.match(/[^\s,;"']+/g) ?? [];
  if (value !== "N" && value !== "MS") return text;
  if (/^infinity$/i.test(text)) return Number.POSITIVE_INFINITY;
  // Other text stays, so that the option's own check shows it. "5.000" may mean five thousand.
  return text.trim() === "" || Number.isNaN(Number(text)) || text.endsWith(".000") ? text : Number(text);
}

/** An address in its standard form, or only a port. */
export function parseListen(listen: string | number, label: string = "listen"): string | number {
  if (typeof listen === "string" && !/^\d+$/.test(listen)) return normalizeAddress(listen, label);
  return checkWhole(label, typeof listen === "string" ? Number(listen) : listen, 0, 65_535);
}
