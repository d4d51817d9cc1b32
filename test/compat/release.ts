// Builds the first release from git history, for the tests that check compatibility with it.
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { Child } from "../harness/child.ts";
import { bundleFolder } from "../harness/program.ts";
import { PROCESS_START_MS, within } from "../harness/within.ts";
import { getRuntime, root } from "../runtimes.ts";

export const RELEASE = "61a0ed2";

/** The types are those of today's API, which includes the released one. */
export interface Release {
  /** The path of its `viewstamp` program. */
  readonly cli: string;
  readonly connect: typeof import("../../mod.ts").connect;
  readonly connectLocks: typeof import("../../src/entry/locks.ts").connectLocks;
  readonly kv: typeof import("../../src/entry/kv.ts").kv;
  readonly webSocket: typeof import("../../transports/websocket.ts").webSocket;
}

/** Builds inside the checkout, so that the release finds its dependencies. The build is removed when this process ends. */
export async function buildRelease(): Promise<Release> {
  const folder = bundleFolder();
  const archive = join(folder, "release.tar");
  try {
    execFileSync("git", ["archive", "--output", archive, RELEASE], { cwd: root });
  } catch (cause) {
    throw new Error(`this test needs git and commit ${RELEASE}; in a shallow clone, run git fetch --unshallow`, {
      cause,
    });
  }
  execFileSync("tar", ["-xf", "release.tar"], { cwd: folder });
  execFileSync(process.execPath, [join(root, "node_modules/tsup/dist/cli-default.js"), "--no-dts"], { cwd: folder });
  const load = (file: string) => import(pathToFileURL(join(folder, "dist", file)).href);
  const [{ connect }, { connectLocks }, { kv }, { webSocket }] = await Promise.all(
    ["mod.js", "entry/locks.js", "entry/kv.js", "transports/websocket.js"].map(load),
  );
  return { cli: join(folder, "dist/entry/cli.js"), connect, connectLocks, kv, webSocket };
}

/** Formats addresses for `--cluster`. */
export function listOf(urls: Readonly<Record<string, string>>): string {
  return Object.entries(urls)
    .map(([id, url]) => `${id}=${url}`)
    .join(",");
}

/** Starts `viewstamp serve` of the released or the current program. */
export function serve(
  cli: string,
  id: string,
  urls: Readonly<Record<string, string>>,
  folder: string,
  more: readonly string[] = [],
): Child {
  const place = ["--id", id, "--cluster", listOf(urls), "--data", join(folder, id)];
  const flags = ["--json", "--with-parent", "--suspect-ms", "2000", "--snapshot-every-bytes", "8000"];
  return new Child(id, getRuntime("node"), cli, ["serve", ...place, ...flags, ...more]);
}

/** Waits until the node is the active primary or a backup that has caught up. */
export async function serving(node: Child): Promise<void> {
  const reported = node.waitFor(({ event }) => event === "active" || event === "following");
  await within(PROCESS_START_MS, `${node.name} serves`, reported).catch((error: Error) => {
    throw new Error(`${error.message}\n${JSON.stringify(node.facts)}\n${node.complaints}`);
  });
}
