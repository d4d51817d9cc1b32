import type { RequestListener } from "node:http";
import { buildSync } from "esbuild";
import { issueCredential } from "viewstamp";

const HTML = `<!doctype html><html lang="en"><meta charset="utf-8"><title>Auction</title>
<meta name="viewport" content="width=device-width"><script type="module" src="/page.js"></script>
<style>
  * { box-sizing: border-box; min-width: 0; margin: 0; overflow-wrap: anywhere }
  body { font: 1rem/1.5 system-ui; max-width: 36rem; margin: auto; padding: 1rem; background: #f4f2ee; color: #222 }
  h1 { font-size: 1.5rem } h2 { font-size: 1.1rem } small, i, [role=status] { color: #555 }
  ul { padding: 0; list-style: none }
  li { margin-bottom: .75rem; padding: .75rem 1rem; border-radius: .75rem; background: white }
  fieldset:not([hidden]) { display: flex; gap: .5rem; align-items: end; margin-top: .5rem; padding: 0; border: 0 }
  input, button { height: 44px; padding: 0 .9rem; border: 1px solid #888; border-radius: .5rem; font: inherit }
  input { width: 100% } label { flex: 1 } label:first-child { flex: 2 }
  button { flex: none; border: 0; background: #1d5c4d; color: white } button:disabled { opacity: .5 }
  [role=alert] { min-height: 1.5rem; color: #a11 }
</style>`;

/** Serves the page, and its users' credentials. */
export function website(cluster: string, secret: string): RequestListener {
  const [script] = buildSync({
    entryPoints: [`${import.meta.dirname}/page.tsx`],
    bundle: true,
    format: "esm",
    jsx: "automatic",
    jsxImportSource: "preact",
    conditions: ["viewstamp-source"], // for a clone of viewstamp, which has no build
    define: { CLUSTER: JSON.stringify(cluster) },
    write: false,
  }).outputFiles;
  return async ({ url = "/" }, response) => {
    const send = (status: number, type: string, body?: string) =>
      response.writeHead(status, { "content-type": `${type}; charset=utf-8`, "cache-control": "no-store" }).end(body);
    if (url === "/page.js") return send(200, "text/javascript", script?.text);
    if (!url.startsWith("/credential?")) return send(200, "text/html", HTML);
    // This demo believes any name. A real server takes the subject from its own login.
    const subject = new URLSearchParams(url.slice(url.indexOf("?"))).get("user") ?? "";
    return issueCredential({ secret, subject, rights: ["auction:write:*"], ttlMs: 600_000 }).then(
      (credential) => send(200, "text/plain", credential),
      (error) => send(400, "text/plain", error.message),
    );
  };
}
