// Drives the system's Firefox by WebDriver BiDi. Playwright sends commands that Firefox ESR does not have.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onPath } from "./chromium.ts";
import { until } from "./until.ts";

export async function launchFirefox() {
  const profile = mkdtempSync(join(tmpdir(), "viewstamp-firefox-"));
  const options = ["--headless", "--no-remote", "--profile", profile, "--remote-debugging-port", "0"];
  const child = spawn(onPath("firefox", "firefox-esr"), options, { stdio: ["ignore", "ignore", "pipe"] });
  const exited = once(child, "exit");
  process.on("exit", () => child.kill("SIGKILL"));
  let log = "";
  child.stderr.on("data", (text) => (log += text));
  const url = await until("Firefox listens", async () => /listening on (ws:\S+)\s/.exec(log)?.[1]);
  const socket = new WebSocket(`${url}/session`);
  await once(socket, "open");

  const waiting = new Map<number, (reply) => void>();
  socket.addEventListener("message", ({ data }) => {
    const reply = JSON.parse(data);
    waiting.get(reply.id)?.(reply);
  });
  const send = async (method: string, params: object) => {
    const id = waiting.size;
    socket.send(JSON.stringify({ id, method, params }));
    const { type, message, result } = await new Promise((resolve) => waiting.set(id, resolve));
    if (type === "error") throw new Error(`${method}: ${message}`);
    return result;
  };
  await send("session.new", { capabilities: {} });

  return {
    async open(url: string) {
      const { context } = await send("browsingContext.create", { type: "tab" });
      await send("browsingContext.setViewport", { context, viewport: { width: 1200, height: 800 } });
      await send("browsingContext.navigate", { context, url, wait: "complete" });
      const pressTab = async () => {
        const actions = ["keyDown", "keyUp"].map((type) => ({ type, value: "\ue004" }));
        await send("input.performActions", { context, actions: [{ type: "key", id: "keyboard", actions }] });
      };
      const evaluate = async (expression: string) => {
        const call = { expression, target: { context }, awaitPromise: true, userActivation: true };
        const { result, exceptionDetails } = await send("script.evaluate", call);
        if (exceptionDetails) throw new Error(exceptionDetails.text);
        return result.value;
      };
      return { evaluate, pressTab, close: () => send("browsingContext.close", { context }) };
    },
    async close() {
      await send("browser.close", {});
      await exited;
      rmSync(profile, { recursive: true, force: true });
    },
  };
}
