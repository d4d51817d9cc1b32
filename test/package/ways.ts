// The ways by which the package gets into a project. ways.full.ts tests each with the uses that it allows.

export type RuntimeName = "node" | "bun" | "deno";

export interface Way {
  /** A shell line, run in a new project beside `../viewstamp`. Other variables are set in ways.full.ts. */
  readonly install: string;
  /** The clone is built and has its dependencies, or it is fresh from git. */
  readonly clone: "built" | "fresh";
  /** The install fetches the build's tools and runs the build. Other ways that build get a copy of one build. */
  readonly builds?: boolean;
  readonly runtimes: readonly RuntimeName[];
  /** Replaces the manifests of an empty project. */
  readonly files?: Readonly<Record<string, object | string>>;
  /** Replaces the runtime's usual commands. */
  readonly commands?: Partial<Commands>;
  /** A runtime that runs the package, but cannot check its types. */
  readonly uncheckedOn?: RuntimeName;
  /** The bundlers of a Worker, each with the flags that this way needs. */
  readonly bundlers?: Readonly<Partial<Record<keyof typeof BUNDLERS, string>>>;
  /** Entry points of the command, which esbuild and ncc bundle. */
  readonly bundledCommands?: readonly string[];
}

export interface Commands {
  readonly run: string;
  readonly cli: string;
  readonly check: string;
}

export const COMMANDS: Readonly<Record<RuntimeName, Commands>> = {
  node: { run: "node", cli: "node_modules/.bin/viewstamp", check: "tsc -p node" },
  bun: { run: "bun", cli: "bun run --bun viewstamp", check: "cd bun && bun check" },
  deno: { run: "deno run -A", cli: "deno run -A node_modules/viewstamp/$BIN", check: "deno check user.mts" },
};

export const BUNDLERS = {
  esbuild: "esbuild --bundle --format=esm --outfile=out.js",
  "bun build": "bun build --outfile out.js",
  "deno bundle": "deno bundle --platform browser -o out.js",
};

const ALL = ["node", "bun", "deno"] as const;
const BUNDLED = {
  bundlers: { esbuild: "", "bun build": "", "deno bundle": "" },
  bundledCommands: ["$BIN", "dist/entry/cli.js"],
};

const ADD = { npm: "npm install ", pnpm: "pnpm add ", Yarn: "yarn add viewstamp@", Bun: "bun add " };

/** Each tarball is packed once, in a clone of its own, by a line that leaves it in that folder. */
export const TARBALLS = {
  "npm pack": { clone: "built", pack: "npm pack" },
  "npm pack --ignore-scripts": { clone: "built", pack: "npm pack --ignore-scripts" },
  "bun pm pack": { clone: "fresh", builds: true, pack: "bun install && bun pm pack" },
} as const;

/** A later install must leave the package as it is. */
const tarballs = Object.keys(TARBALLS).flatMap((tarball) =>
  Object.entries(ADD).map(([tool, add]) => {
    const install = `${add}"$TARBALLS/${tarball.replaceAll(" ", "_")}.tgz" && ${add.replace("viewstamp@", "")}ms@2`;
    const isBundled = tool === "npm" && tarball === "npm pack";
    return [`tarball of ${tarball}, by ${tool}`, { install, clone: "fresh", runtimes: ALL, ...(isBundled && BUNDLED) }];
  }),
);

const fromGit = (install: string): Way => ({ install, clone: "fresh", builds: true, runtimes: ALL });
const folder = (install: string): Way => ({ install, clone: "built", runtimes: ALL });
/** Outside `node_modules`, Deno does not look for the `.d.ts` file of an imported `.js` file. */
const linked = (install: string): Way => ({ ...folder(install), uncheckedOn: "deno" });
const onDeno = (denoJson: object, install: string, commands: Partial<Commands>): Way => ({
  install,
  clone: "fresh",
  runtimes: ["deno"],
  files: { "deno.json": denoJson },
  commands,
  bundlers: { "deno bundle": "" },
});

const DENO_LINK = {
  links: ["../viewstamp"],
  imports: { viewstamp: "jsr:@viewstamp/viewstamp" },
  nodeModulesDir: "auto",
};
const OLD_WS = { old: "npm:ws@^7" };

export const WAYS: Readonly<Record<string, Way>> = {
  ...Object.fromEntries(tarballs),
  "tarball of npm pack, by Yarn with Plug'n'Play": {
    install: 'rm .yarnrc.yml && yarn add viewstamp@"$TARBALLS/npm_pack.tgz"',
    clone: "fresh",
    runtimes: ["node"],
    // Only a compiler that Yarn has patched can read its archives.
    commands: { run: "yarn node", cli: "yarn viewstamp", check: "yarn add typescript@5 && yarn tsc -p node" },
  },
  // The manual of 0.11.0 gave this recipe.
  "tarball of npm pack, unpacked for Deno": onDeno(
    { nodeModulesDir: "auto", links: ["./vendor"], exclude: ["vendor"], imports: { viewstamp: "npm:viewstamp" } },
    `mkdir vendor && tar -xzf "$TARBALLS/npm_pack.tgz" -C vendor --strip-components=1
    deno run -A viewstamp --version && deno add npm:ms@2`,
    { cli: "deno run -A viewstamp" },
  ),

  // A deploy that is traced for Node, as by Next.js, has no sources. Bun must still run it.
  "git, by npm": fromGit(
    'npm install --allow-git=root "git+file://$CLONE" && rm -rf node_modules/viewstamp/src node_modules/viewstamp/mod.ts',
  ),
  "git, by pnpm": fromGit('pnpm add --allow-build="viewstamp@git+file://$CLONE" "git+file://$CLONE"'),
  // Yarn refuses `git+file:`.
  "git, by Yarn": fromGit('yarn add "viewstamp@$GIT_SERVER$CLONE/.git"'),
  // Bun runs no build, so only Bun can run the result.
  "git, by Bun": {
    install: 'bun add "viewstamp@git+file://$CLONE"',
    clone: "fresh",
    runtimes: ["bun"],
    commands: { check: "cd sources && bun check" },
    bundlers: { "bun build": "--conditions bun" },
  },

  "linked folder, by npm": linked("npm install ../viewstamp"),
  "linked folder, by pnpm": linked("pnpm add link:../viewstamp"),
  "linked folder, by Yarn": linked("yarn add viewstamp@portal:../viewstamp"),
  "linked folder, by Bun": linked("(cd ../viewstamp && bun link) && bun link viewstamp --save"),
  "linked folder, by Deno": onDeno(DENO_LINK, "true", { cli: "deno run -A viewstamp/cli" }),
  // A client runs first, because a node's imports would bring the right `ws` along.
  "linked folder, by Deno, beside ws 7": onDeno(
    { imports: OLD_WS, nodeModulesDir: "auto" },
    `deno install && echo '${JSON.stringify({ ...DENO_LINK, imports: { ...DENO_LINK.imports, ...OLD_WS } })}' > deno.json
    deno eval 'import worker from "./locks.js"; await worker.fetch()'`,
    { cli: "deno run -A viewstamp/cli" },
  ),

  "copied folder, by npm": folder("npm install --install-links ../viewstamp"),
  "copied folder, by pnpm": { ...folder("pnpm add file:../viewstamp"), ...BUNDLED },
  "copied folder, by Yarn": folder("yarn add viewstamp@file:../viewstamp"),
  "copied folder, by Bun": folder("bun add file:../viewstamp"),

  // As from JSR, Deno downloads only the files of the module graph, and must need no other file afterwards.
  "JSR form": {
    install: `cp ../../served.json deno.json && echo 'import "viewstamp/cli"' > cli.mjs
    deno cache --allow-import use.mjs cli.mjs`,
    clone: "fresh",
    runtimes: ["deno"],
    files: {},
    commands: {
      run: "deno run -A --cached-only",
      cli: "deno run -A --cached-only viewstamp/cli",
      check: "deno check --allow-import user.mts",
    },
    bundlers: { "deno bundle": "--allow-import" },
  },
};
