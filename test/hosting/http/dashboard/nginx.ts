// Real nginx on a loopback port, configured as "Under a path" in docs/recipes/proxies.md says.
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { equipment } from "../../../harness/needs.ts";
import { freePorts } from "../../../harness/ports.ts";
import { until } from "../../../harness/until.ts";
import { root } from "../../../runtimes.ts";
import { authority } from "../../../transports/certificates.ts";
import { afterwards } from "../../../transports/recorder.ts";

const env = { ...process.env, PATH: `${process.env["PATH"]}:/usr/sbin` };
export const NGINX = equipment("nginx", spawnSync("nginx", ["-v"], { env }).status === 0);

function recipe(): string {
  const manual = readFileSync(join(root, "docs/operations/deploying.md"), "utf8");
  const [, config] = /^cat > nginx\.conf <<'EOF'\n(.*?)^EOF$/ms.exec(manual)!;
  const recipes = readFileSync(join(root, "docs/recipes/proxies.md"), "utf8");
  const [map, location] = recipes.split("## Under a path")[1].match(/(?<=^```nginx\n).*?(?=^```$)/gms);
  return config
    .replace("http {", () => `http { ${map}`)
    .replace(/location \/ \{\n.*\n/, () => location)
    .replace(/^ *proxy_ssl_.*\n/gm, "")
    .replace("https://viewstamp", "http://viewstamp");
}

/** Its certificate is signed by `ca`. `file` reads a file of its folder, such as a log. */
export async function startNginx(nodes: string[], edit = (config: string) => config) {
  const [ca, [port], folder] = [authority(), await freePorts(1), mkdtempSync(join(tmpdir(), "viewstamp-nginx-"))];
  const { cert, key } = ca.issue();
  const files = {
    "nginx.conf": `daemon off; master_process off; ${edit(recipe()).replace("8443", `127.0.0.1:${port}`)}`,
    "servers.conf": nodes.map((url) => `server ${new URL(url).host} fail_timeout=2s;`).join("\n"),
    "proxy.crt": cert,
    "proxy.key": key,
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  const nginx = spawn("nginx", ["-p", folder, "-c", "nginx.conf", "-e", "log"], { env, stdio: "ignore" });
  const ended = once(nginx, "close");
  afterwards(async () => {
    nginx.kill("SIGKILL");
    await ended;
    rmSync(folder, { recursive: true });
  });
  const file = (name: string) => readFileSync(join(folder, name), "utf8");
  await until("nginx listens", async () => {
    if (nginx.exitCode !== null) assert.unreachable(file("log"));
    const socket = connect(port, "127.0.0.1");
    return once(socket, "connect").then(
      () => socket.destroy(),
      () => false,
    );
  });
  return { origin: `https://127.0.0.1:${port}`, ca: ca.pem, file };
}
