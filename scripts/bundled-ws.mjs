// A copy of `ws` as ES modules, for Node and Deno. The published `ws` breaks applications that are bundled: its
// `require("events")` fails in an ES module bundle, and Next.js replaces its optional `bufferutil` with an empty
// module. `imports` in package.json selects this copy, Bun's built-in `ws`, or the global WebSocket.
//
// package.json pins `ws` exactly, so that `npm audit` reports on the version that is copied here.
import { readFileSync } from "node:fs";
import { isBuiltin } from "node:module";

/** The text of a dependency's licence, as a comment that bundlers keep. */
export function licenceOf(name, file) {
  return `/*! ${name}\n${readFileSync(`node_modules/${name}/${file}`, "utf8")}*/`;
}

/** The source of an object that evaluates the expression at its first use. */
const lazily = (expression) => `new Proxy(function () {}, {
  get: (_, name) => ${expression}[name],
  construct: (_, parts) => new (${expression})(...parts),
})`;

const sources = {
  // A process whose only connection is to its own node never dials. `import()` would split a client's bundle in two.
  "ws-client": `export default ${lazily('require("./node_modules/ws/lib/websocket.js")')};`,
  "ws-server": 'export * from "ws"; export { default } from "ws";',
};

/** `ws` requires these at once, but uses them only for `wss:` and for compression. */
const RARELY_USED = ["https", "tls", "zlib"];

/** An import would load the module at once and read every export, which for `http` loads all of undici. */
function builtinSource(name) {
  const load = `globalThis.process.getBuiltinModule("${name}")`;
  return `module.exports = ${RARELY_USED.includes(name) ? lazily(load) : load};`;
}

/** Replaces each `require` of a built-in module, which an ES module lacks. */
const virtualModules = {
  name: "virtual modules",
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^[\w:-]+$/ }, ({ path, kind }) => {
      if (kind === "entry-point" || (kind === "require-call" && isBuiltin(path))) return { path, namespace: "virtual" };
      return isBuiltin(path) ? { path, external: true } : undefined;
    });
    onLoad({ filter: /./, namespace: "virtual" }, ({ path }) => ({
      contents: sources[path] ?? builtinSource(path),
      resolveDir: ".",
    }));
  },
};

/** Options for esbuild. */
export function bundledWs() {
  return {
    entryPoints: Object.keys(sources).map((name) => ({ in: name, out: `vendor/${name}` })),
    chunkNames: "vendor/ws-[hash]",
    platform: "node",
    define: { "process.env.WS_NO_BUFFER_UTIL": "false", "process.env.WS_NO_UTF_8_VALIDATE": "true" },
    alias: { bufferutil: "./scripts/shims/ws-mask.cjs" },
    // Removes the branches that the two definitions disable.
    minifySyntax: true,
    banner: { js: licenceOf("ws", "LICENSE") },
    plugins: [virtualModules],
  };
}
