import type { RequestListener } from "node:http";
import { buildSync } from "esbuild";
import { issueCredential } from "viewstamp";

const HTML = `<!doctype html><html lang="en"><meta charset="utf-8"><title>Auction</title>
<meta name="viewport" content="width=device-width"><script type="module" src="/page.js"></script>
<style>body { font: 1rem/2 system-ui; max-width: 40rem; margin: auto; padding: 1rem } input { width: 7rem }</style>`;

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
