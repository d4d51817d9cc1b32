import { manualSidebar, slugify } from "../manual.mjs";
import { base, html, pages, read } from "../paths.mjs";
import { searchOptions } from "../search.mjs";

const { description, version } = JSON.parse(read("package.json"));

function renderCode(markdown) {
  const { fence, code_inline } = markdown.renderer.rules;
  markdown.renderer.rules.fence = (tokens, at, ...rest) => {
    const { info, content } = tokens[at];
    // The highlighter does not know this language.
    if (info === "haproxy") tokens[at].info = "text";
    if (info === "mermaid") return `<Diagram source="${encodeURIComponent(content)}" />`;
    if (info !== "output") return fence(tokens, at, ...rest);
    return `<figure class="output" v-pre><figcaption>Output</figcaption><pre>${markdown.utils.escapeHtml(content)}</pre></figure>`;
  };
  // Vue would evaluate double braces.
  markdown.renderer.rules.code_inline = (...args) => code_inline(...args).replace("<code", "<code v-pre");
}

export default {
  title: "viewstamp",
  description,
  base,
  srcDir: pages,
  outDir: html,
  cacheDir: "dist/cache",
  metaChunk: true,
  // links.mjs checks them, with their anchors.
  ignoreDeadLinks: true,
  head: [["link", { rel: "icon", href: `${base}logo.svg` }]],
  markdown: {
    html: false,
    attrs: { disable: true },
    anchor: { slugify },
    config: (markdown) => markdown.use(renderCode),
  },
  // Mermaid is large, and only pages with a diagram load it.
  shouldPreload: (link) => /\/(framework|theme)\.|\.md\./.test(link),
  transformHtml: (page) => page.replaceAll(/<link rel="prefetch"[^>]*>/g, ""),
  // VitePress brings an esbuild that does not know ES2024.
  vite: { build: { target: "es2022", chunkSizeWarningLimit: 4096, reportCompressedSize: false } },
  themeConfig: {
    logo: "/logo.svg",
    nav: [
      { text: "Manual", link: "/docs/", activeMatch: "^/docs/" },
      { text: "API", link: "/api/", activeMatch: "^/api/" },
      { text: "Examples", link: "/examples/", activeMatch: "^/examples/" },
      { text: "Playground", link: "/playground/index.html", target: "_self" },
      { text: version, link: "/CHANGELOG" },
    ],
    sidebar: { "/api/": JSON.parse(read("docs/site/dist/pages/api/sidebar.json")), "/": manualSidebar() },
    outline: [2, 3],
    search: { provider: "local", options: { miniSearch: { searchOptions } } },
  },
};
