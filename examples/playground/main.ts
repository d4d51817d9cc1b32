/**
 * Builds the playground into one HTML file and serves it. With `--build` it writes dist/index.html instead.
 * @module
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { build, type Plugin } from "esbuild";

const { values } = parseArgs({ options: { build: { type: "boolean" }, port: { type: "string", default: "7080" } } });
const pathOf = (file: string): string => fileURLToPath(new URL(file, import.meta.url));

/** Lets a copy of this folder find the decoders for cluster/wire.ts. A clone has their source, and the tarball a build. */
const packageDecoders: Plugin = {
  name: "the package's decoders",
  setup({ onResolve }) {
    const main = import.meta.resolve("viewstamp");
    const file = main.endsWith(".ts") ? "src/entry/playground-decoders.ts" : "entry/playground-decoders.js";
    onResolve({ filter: /\/playground-decoders\.ts$/ }, () => ({ path: fileURLToPath(new URL(file, main)) }));
  },
};

async function bundle(file: string, define: Record<string, string> = {}): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: [pathOf(file)],
    bundle: true,
    minify: true,
    target: "es2024",
    // Only a node that listens on a socket loads these.
    external: ["node:*"],
    // Only a node that starts a thread asks for its own file.
    define: { ...define, "import.meta.url": "undefined" },
    plugins: [packageDecoders],
    write: false,
  });
  return outputFiles[0]!.text;
}

const script = await bundle("page.ts", { WORKER_SOURCE: JSON.stringify(await bundle("worker.ts")) });
const html = readFileSync(pathOf("index.html"), "utf8")
  .replace(/<link rel="stylesheet".*>/, () => `<style>${readFileSync(pathOf("style.css"), "utf8")}</style>`)
  // Inside a script element, the HTML parser treats this sequence specially.
  .replace(/<script.*>/, () => `<script>${script.replaceAll("<!--", "\\x3C!--")}</script>`);

if (values.build) {
  mkdirSync(pathOf("dist"), { recursive: true });
  writeFileSync(pathOf("dist/index.html"), html);
  console.log(`Wrote ${pathOf("dist/index.html")}`);
} else {
  const server = createServer((_, response) => response.writeHead(200, { "content-type": "text/html" }).end(html));
  server.listen(Number(values.port), "127.0.0.1", () => {
    console.log(
      `The playground is at http://127.0.0.1:${(server.address() as AddressInfo).port}/. Press Ctrl-C to stop.`,
    );
  });
}
