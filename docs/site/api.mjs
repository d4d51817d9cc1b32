// The API reference. TypeDoc writes a page for each public name, and this file writes the pages that list them.
import { join } from "node:path";
import { Application, Comment, Converter, ReflectionKind } from "typedoc";
import { libraryEntries } from "../../scripts/entries.mjs";
import { pages, root, writePage } from "./paths.mjs";
import { INTERNAL, TOPICS } from "./topics.mjs";

const entries = Object.entries(libraryEntries());

const OPTIONS = {
  entryPoints: entries.map(([, file]) => join(root, file).replaceAll("\\", "/")),
  tsconfig: join(root, "docs/site/tsconfig.json"),
  plugin: [import.meta.resolve("typedoc-plugin-markdown")],
  out: join(pages, "api"),
  entryFileName: "index",
  readme: "none",
  skipErrorChecking: true,
  disableSources: true,
  excludeExternals: true,
  excludeInternal: true,
  sort: ["source-order"],
  sortEntryPoints: false,
  validation: { invalidLink: true, notExported: false },
  hidePageHeader: true,
  hideBreadcrumbs: true,
  useCodeBlocks: true,
  expandObjects: true,
  expandParameters: true,
  parametersFormat: "table",
  typeDeclarationFormat: "table",
  pageTitleTemplates: { member: ({ rawName }) => rawName.replace(/[<(].*/s, "") },
};

const commentOf = (name) => name.comment ?? name.signatures?.[0].comment ?? name.getSignature?.comment;

function lineOf(name, router) {
  const summary = Comment.combineDisplayParts(commentOf(name)?.summary);
  const [sentence] = summary
    .split("\n\n")[0]
    .replaceAll(/\s+/g, " ")
    .split(/(?<=\.) (?=[A-Z`])/);
  return `- [\`${name.name}\`](/api/${router.getFullUrl(name)}): ${sentence}`;
}

/** The fields of an inline type, such as `{ limit, perMs }`, are described by the comment on the member that has it. */
function undocumented(names) {
  const membersOf = (name) => (name.kindOf(ReflectionKind.ClassOrInterface) && name.children) || [];
  return names
    .flatMap((name) => [name, ...membersOf(name)])
    .filter((name) => !name.kindOf(ReflectionKind.Constructor) && !commentOf(name)?.hasVisibleComponent())
    .map((name) => `${name.getFriendlyFullName()} has no doc comment`);
}

function tidy({ contents, model }) {
  const origin = model.parent?.kindOf(ReflectionKind.Module)
    ? `\n\nExported by [\`${model.parent.name}\`](../index.md).`
    : "";
  const text = contents
    .replace("\n", `${origin}\n`)
    // Which private interface a member comes from does not matter to its user.
    .replaceAll(/^#+ Inherited from\n\n(```ts\n.*\n```|.*)\n/gm, "")
    // The site renders no HTML, so a table's rows have no anchors.
    .replaceAll(/<a id="[^"]*"><\/a> ?/g, "")
    .replaceAll(/\[(`\w+`)\]\([^)]*#type-parameter-[^)]*\)/g, "$1");
  return `---\npageClass: api\n---\n${text}`;
}

/** Returns the problems that must fail the build. */
export async function writeApi() {
  const app = await Application.bootstrapWithPlugins(OPTIONS);
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => {
    for (const [at, module] of project.children.entries()) module.name = entries[at][0].replace(".", "viewstamp");
  });
  let router;
  app.renderer.on("beginRender", () => ({ router } = app.renderer));
  app.renderer.on("endPage", (page) => (page.contents = tidy(page)));
  const project = await app.convert();
  app.validate(project);
  await app.generateOutputs(project);

  const problems = app.logger.hasWarnings() || app.logger.hasErrors() ? ["TypeDoc has reported problems above"] : [];
  const rest = new Set(project.children.flatMap(({ children }) => children).filter((name) => !name.isReference()));
  problems.push(...undocumented([...rest]));
  const take = (isWanted) => [...rest].filter((name) => isWanted(name) && rest.delete(name));
  const list = (names) => names.map((name) => lineOf(name, router)).join("\n");
  const section = (title, names) => (names.length === 0 ? "" : `\n## ${title}\n\n${list(names)}\n`);

  const takeGroups = (groups) =>
    Object.entries(groups).map(([title, wanted]) => ({
      title,
      names: wanted.split(/\s+/).flatMap((text) => {
        const first = [...rest].find(({ name }) => name === text);
        if (first === undefined) problems.push(`topics.mjs lists ${text}, which is not a public name`);
        return take((name) => name === first);
      }),
    }));
  const topics = takeGroups(TOPICS);
  const internal = takeGroups(INTERNAL).map(({ title, names }) => section(title, names));
  writePage(
    "api/internal.md",
    `# Internal types\n\nThese types are exported because public types are built from them. Applications do not need them.\n${internal.join("")}`,
  );
  writePage(
    "api/index.md",
    `# API reference

Most programs call \`open\`, and reach everything else through the \`App\` that it returns. These pages are generated from the comments that your
editor shows. The manual has one page for each handle: [a machine's client](/docs/reference/client.md), [\`Table\`](/docs/reference/table.md), [\`locks\`](/docs/reference/locks.md), [\`kv\`](/docs/reference/kv.md), [\`jobs\`](/docs/reference/jobs.md) and [\`job\`](/docs/reference/job.md).
[Low-level](low-level.md) and [internal](internal.md) names are listed apart.
${topics.map(({ title, names }) => section(title, names)).join("")}`,
  );
  writePage(
    "api/low-level.md",
    `# Low-level names

These names start nodes and clients without \`open\`, replace the storage or the transport, or describe options and results.
${project.children
  .map((module) =>
    section(
      module.name,
      take(({ parent }) => parent === module),
    ),
  )
  .join("")}`,
  );

  const item = (name) => ({ text: name.name, link: `/api/${router.getFullUrl(name)}` });
  const sidebar = [
    { text: "Overview", link: "/api/" },
    ...topics.map(({ title, names }, at) => ({ text: title, collapsed: at > 0, items: names.map(item) })),
    { text: "Entry points", collapsed: true, items: project.children.map(item) },
    { text: "Low-level names", link: "/api/low-level" },
    { text: "Internal types", link: "/api/internal" },
  ];
  writePage("api/sidebar.json", JSON.stringify(sidebar));
  return problems;
}
