/**
 * The program of a node's thread. Its name is one that no file beside an application's bundle has.
 * @module
 */

import { workerData } from "node:worker_threads";
import { type TlsOptions, webSocket } from "../../../transports/websocket.ts";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { VERSION } from "../../kernel/protocol/release.ts";
import { brokenInvariant } from "../../kernel/replica/failures.ts";
import { borrowKernelLock } from "../../kernel/storage/file/kernel-lock.ts";
import { Channel } from "./channel.ts";
import type { FromThread, ThreadData, ThreadStart, ToThread } from "./contract.ts";
import { machinesIn, type UserMachines } from "./machines.ts";
import { type StartedNode, startInThisThread } from "./node.ts";

const { viewstampRelease, port } = workerData as ThreadData;
let tls: TlsOptions | undefined;

type Loaded = ThreadStart & UserMachines;

function post(message: FromThread): void {
  port.postMessage(message);
}

async function load(): Promise<Loaded> {
  if (viewstampRelease !== VERSION) throw new Error(`the installed files are of viewstamp ${VERSION}`);
  const start = await new Promise<ThreadStart>((resolve) => port.once("message", resolve));
  const { settings } = start;
  const { machines, passive } = await machinesIn(settings.modules[0], settings.machines);
  for (const { name, version } of settings.machines) {
    if (!machines.some((one) => one.name === name && one.version === version))
      throw new Error(`machinesUrl does not export version ${version} of the machine "${name}"`);
  }
  return { ...start, machines, passive };
}

async function run({
  settings,
  kernelScope,
  tls: firstTls,
  machines,
  passive,
}: Loaded): Promise<ViewstampError | undefined> {
  tls = firstTls;
  post({ type: "loaded" });
  borrowKernelLock(settings.data, kernelScope);
  const { origins, idleTimeoutMs } = settings;
  const node = await startInThisThread(settings, {
    machines,
    passive,
    transport: webSocket({ origins, idleTimeoutMs, tls: tls && (() => tls as TlsOptions) }),
    observer: (event) => post({ type: "event", event }),
    thread: "own thread",
  });
  if (node !== undefined) serve(node);
  return node?.stopped;
}

function serve({ id, url, advertised, clusterId, accept, status, pin, stop }: StartedNode): void {
  const channel = new Channel(post, accept);
  port.on("message", (message: ToThread) => {
    if (!("type" in message)) return channel.receive(message);
    switch (message.type) {
      case "tls":
        tls = message.tls;
        return;
      case "askStatus":
        return void status()
          .catch(() => undefined)
          .then((answer) => post({ type: "status", xid: message.xid, status: answer }));
      case "pin":
        return pin();
      case "stop":
        return void stop();
      default:
        return channel.receive(message);
    }
  });
  post({ type: "started", address: { id, url, advertised, clusterId } });
}

/** Listening keeps the thread alive until it is terminated, so that its exit cannot overtake the message. */
function postLast(message: FromThread): void {
  port.on("message", () => {});
  post(message);
}

function end(error: ViewstampError | undefined): void {
  postLast({ type: "ended", error: error && { code: error.code, message: error.message, data: error.data } });
}

// A typed error, such as an invalid machine, would be the same in the main thread.
load().then(
  (loaded) => run(loaded).catch(brokenInvariant).then(end),
  (error) =>
    error instanceof ViewstampError
      ? end(error)
      : postLast({ type: "unusable", reason: String(error?.message ?? error) }),
);
