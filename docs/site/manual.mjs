// Copies the repository's Markdown for VitePress, and derives the navigation from docs/README.md.
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, readdirSync } from "node:fs";
import { extname, join, posix } from "node:path";
import { homePage } from "./home.mjs";
import { pages, read, root, writePage } from "./paths.mjs";

/** The navigation shows this many of the index's first groups open. */
const OPEN_GROUPS = 3;
const LANGUAGES = { ".ts": "ts", ".mjs": "js", ".json": "json", ".yaml": "yaml", ".yml": "yaml", ".service": "ini" };

function filesUnder(folder) {
  return readdirSync(join(root, folder), { withFileTypes: true })
    .filter(({ name }) => !["node_modules", "dist", "data", "site", "package-lock.json"].includes(name))
    .flatMap((entry) => (entry.isDirectory() ? filesUnder(`${folder}/${entry.name}`) : `${folder}/${entry.name}`));
}

/** GitHub's rule, so that one link works in the repository and on the site. */
export function slugify(heading) {
  return heading
    .toLowerCase()
    .replaceAll(/[^\w\- ]/g, "")
    .replaceAll(" ", "-");
}

/** Where the site shows a file or folder of the repository. An example's page shows its files. */
function placeOf(path) {
  if (existsSync(join(root, path, "README.md"))) return posix.join(path, "index.md");
  const [, example] = path.match(/^(examples\/[^/]+)\/(?!README)/) ?? [];
  const file = example && filesUnder(example).find((one) => `${one}/`.startsWith(posix.join(path, "/")));
  if (file) return `${example}/index.md#${slugify(posix.relative(example, file))}`;
  return path.replace(/README\.md$/, "index.md");
}

function withSiteLinks(page, text) {
  return text.replaceAll(/^```.*?^```$|`[^`\n]*`|\]\((?!https?:)([^)#]+)/gms, (whole, path) =>
    path === undefined ? whole : `](/${placeOf(posix.join(posix.dirname(page), path))}`,
  );
}

function listingOf(example) {
  const files = filesUnder(example).filter((path) => !path.endsWith(".md"));
  const blocks = files.map(
    (path) => `### ${posix.relative(example, path)}\n\n~~~~${LANGUAGES[extname(path)] ?? "text"}\n${read(path)}~~~~\n`,
  );
  return `\n## The files\n\n${blocks.join("\n")}`;
}

export function writeManual() {
  const paths = [...readdirSync(root), ...filesUnder("docs"), ...filesUnder("examples"), "src/kernel/README.md"];
  for (const page of paths.filter((path) => path.endsWith(".md"))) {
    const listing = /^examples\/[^/]+\/README/.test(page) ? listingOf(posix.dirname(page)) : "";
    const text = withSiteLinks(page, read(page)) + listing;
    writePage(placeOf(page), page === "README.md" ? homePage(text) : text);
  }
  writePage("public/logo.svg", read("docs/images/logo.svg"));
  writePage("LICENSE.md", `# ${read("LICENSE")}`);
  cpSync(join(root, "docs/images"), join(pages, "docs/images"), { recursive: true });
  execFileSync(process.execPath, ["--conditions=viewstamp-source", "examples/playground/main.ts", "--build"], {
    cwd: root,
    stdio: "pipe",
  });
  writePage("public/playground/index.html", read("examples/playground/dist/index.html"));
}

/** A group for each heading of the index, with the link that begins each of its items. */
export function manualSidebar() {
  const [, ...sections] = withSiteLinks("docs/README.md", read("docs/README.md")).split(/^## /m);
  return sections.map((section, at) => ({
    text: section.slice(0, section.indexOf("\n")),
    collapsed: at >= OPEN_GROUPS,
    items: [...section.matchAll(/^- \[(.*?)\]\((.*?)\)/gm)].map(([, text, link]) => ({
      text: text.replaceAll("`", ""),
      link,
    })),
  }));
}
