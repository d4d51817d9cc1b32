// Bundles the dashboard's page into a module, so that a node reads no file and needs no network to serve it.
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";

const root = fileURLToPath(new URL("..", import.meta.url));
const PAGE = "./src/hosting/http/dashboard/page";
const LIBRARIES = ["preact", "uplot"];
const ICON =
  "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'><rect width='16' height='16' rx='3' fill='#2b5fc7'/>" +
  "<path d='M4 4.5 8 12l4-7.5' fill='none' stroke='#fff' stroke-width='2'/></svg>";

export const GENERATED = join(root, "src/hosting/http/dashboard/page.generated.ts");

async function bundle(contents, loader) {
  const { outputFiles } = await build({
    stdin: { contents, loader, resolveDir: root },
    absWorkingDir: root,
    bundle: true,
    minify: true,
    format: "iife",
    target: "es2024",
    legalComments: "none",
    // Otherwise `sideEffects` in package.json would drop the page.
    ignoreAnnotations: true,
    write: false,
  });
  const text = outputFiles[0].text.trim();
  if (/<!--|<\/(script|style)/i.test(text)) throw new Error(`the bundled ${loader} cannot be inlined in HTML`);
  return text;
}

function notice(name) {
  const read = (file) => readFileSync(join(root, "node_modules", name, file), "utf8");
  return `${name} ${JSON.parse(read("package.json")).version}\n\n${read("LICENSE").replaceAll("\r", "").trim()}`;
}

/** The text of the generated module. */
export async function generate() {
  const script = await bundle(`import "${PAGE}/main.ts";`, "js");
  const style = await bundle(`@import "uplot/dist/uPlot.min.css"; @import "${PAGE}/style.css";`, "css");
  const hash = (text) => `'sha256-${createHash("sha256").update(text).digest("base64")}'`;
  // Hashes, not 'self': an embedded node shares its origin with the application's own scripts.
  const policy = [
    "default-src 'none'",
    `script-src ${hash(script)}`,
    `style-src ${hash(style)}`,
    "connect-src 'self'",
    "img-src data:",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
    "trusted-types 'none'",
  ];
  const html = [
    "<!doctype html>",
    '<html lang="en">',
    '<meta charset="utf-8">',
    '<meta name="viewport" content="width=device-width, initial-scale=1">',
    "<title>viewstamp</title>",
    `<!--\nThis page contains these libraries.\n\n${LIBRARIES.map(notice).join("\n\n")}\n-->`,
    `<link rel="icon" href="data:image/svg+xml,${encodeURIComponent(ICON)}">`,
    `<style>${style}</style>`,
    `<body><script>${script}</script></body>`,
    "</html>",
  ];
  return `// Generated from ./page by \`npm run dashboard\`. Do not edit. The page includes the licences of ${LIBRARIES.join(" and ")}.

export const POLICY: string =
  ${JSON.stringify(policy.join("; "))};

// biome-ignore format: generated
export const HTML: string = ${JSON.stringify(html.join("\n"))};
`;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) writeFileSync(GENERATED, await generate());
