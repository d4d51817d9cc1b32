/**
 * Carries the requests of `viewstamp ui` to the node of a directory, one request for each local connection.
 *
 * The request is a line of JSON, and then the body. The response is a frame of JSON, and then the body. Each takes as
 * many frames as it needs. Other releases read both, so fields may only be added.
 * @module
 */
import { Buffer } from "node:buffer";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { type Connection, MAX_FRAME_BYTES } from "../../kernel/protocol/transport.ts";
import type { HttpNode } from "../../kernel/replica/monitor.ts";
import { systemClock } from "../../kernel/time/clock.ts";
import { unlessThrown } from "../../kernel/util/unless-thrown.ts";
import { MAX_CHANGE_BYTES } from "../http/dashboard/api.ts";
import type { Accept } from "./channel.ts";
import { dialDirectory } from "./local-socket.ts";

/** Longer than a node takes for any call. */
const ANSWER_MS = 120_000;

interface RequestHead {
  readonly method: "GET" | "POST";
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  /** The length of the body. Without it, the request is one frame. */
  readonly bytes?: number;
}

interface ResponseHead {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly bytes: number;
}

type Routes = (request: Request) => Response | Promise<Response>;

/** The routes load with the first request, because most nodes never get one. */
export function dashboardService(node: HttpNode): Accept {
  let routes: Promise<Routes> | undefined;
  return (connection) => {
    const frames: Buffer[] = [];
    let missing: number | undefined;
    return {
      opened() {},
      closed() {},
      received(frame) {
        frames.push(Buffer.from(frame));
        missing = (missing ?? lengthOf(frames[0]!)) - frame.length;
        if (missing < 0) return connection.close("it sent more than one request", true);
        if (missing > 0) return;
        routes ??= import("../http/app.ts").then(({ localDashboard }) => localDashboard(node));
        answer(connection, Buffer.concat(frames.splice(0)), routes).catch(() =>
          connection.close("its request failed", true),
        );
      },
    };
  };
}

/** The length of the request that begins with this frame, or 0 if that is no valid one. */
function lengthOf(first: Buffer): number {
  const start = first.indexOf("\n") + 1;
  const head: RequestHead | undefined = unlessThrown(() => JSON.parse(first.toString("utf8", 0, start)));
  const { bytes = first.length - start } = head ?? {};
  return Number.isInteger(bytes) && bytes <= MAX_CHANGE_BYTES ? start + bytes : 0;
}

function sendInFrames(connection: Connection, bytes: Uint8Array): void {
  for (let at = 0; at < bytes.length; at += MAX_FRAME_BYTES) connection.send(bytes.subarray(at, at + MAX_FRAME_BYTES));
}

async function answer(connection: Connection, frame: Buffer, routes: Promise<Routes>): Promise<void> {
  const end = frame.indexOf("\n");
  const { method, path, headers }: RequestHead = JSON.parse(frame.toString("utf8", 0, end));
  const body = method === "GET" ? null : frame.toString("utf8", end + 1);
  const response = await (await routes)(new Request(`http://localhost${path}`, { method, headers, body }));
  const bytes = new Uint8Array(await response.arrayBuffer());
  const head: ResponseHead = {
    status: response.status,
    headers: Object.fromEntries(response.headers),
    bytes: bytes.length,
  };
  connection.send(Buffer.from(JSON.stringify(head)));
  sendInFrames(connection, bytes);
}

/** @throws {ViewstampError} `NoQuorum` */
export function askDashboard(
  directory: string,
  request: RequestHead,
  body: Uint8Array,
): Promise<ResponseHead & { readonly body: Uint8Array }> {
  return new Promise((resolve, reject) => {
    let head: ResponseHead | undefined;
    const parts: Uint8Array[] = [];
    const line = JSON.stringify({ ...request, bytes: body.length });
    const timer = systemClock.setTimer(ANSWER_MS, () => connection.close("it took too long", true));
    const connection = dialDirectory(directory, "dashboard", {
      opened: () => sendInFrames(connection, Buffer.concat([Buffer.from(`${line}\n`), body])),
      received(frame) {
        if (head === undefined) head = JSON.parse(Buffer.from(frame).toString()) as ResponseHead;
        else parts.push(frame);
        if (parts.reduce((sum, { length }) => sum + length, 0) < head.bytes) return;
        resolve({ ...head, body: Buffer.concat(parts) });
        connection.close("the response is complete");
      },
      closed({ reason }) {
        timer.cancel();
        reject(new ViewstampError("NoQuorum", `the application in ${directory} does not answer: ${reason}`));
      },
    });
  });
}
