/**
 * Probes, status and metrics (docs/reference/metrics.md).
 * @module
 */

import { Hono } from "hono";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import type { HttpNode } from "../../kernel/replica/monitor.ts";
import type { QueueInfo } from "../../services/jobs/machine/calls.ts";
import { Caller } from "./dashboard/caller.ts";
import { allQueues, queueRight } from "./dashboard/jobs.ts";
import { metricsOf } from "./metrics.ts";
import { PROMETHEUS_TYPE, prometheusText } from "./prometheus.ts";
import { queueFamilies } from "./queue-metrics.ts";

const NOT_RUNNING = "this node is starting or stopping";

export function monitoringRoutes(node: HttpNode): Hono {
  // Reading thousands of queues is costly, so concurrent scrapes share one reading.
  let reading: Promise<QueueInfo[]> | undefined;
  const app = new Hono();
  // Load balancers differ in their default method: HAProxy sends OPTIONS.
  app.all("/livez", (context) => context.json({ live: true }));
  app.on("ALL", ["/readyz", "/health"], async (context) => {
    const { obstacle: reason } = (await node.inspect()) ?? { obstacle: NOT_RUNNING };
    return reason === undefined ? context.json({ ready: true }) : context.json({ ready: false, reason }, 503);
  });
  // Any valid credential will do: these contain no key, lock name or value, and name only the queues that it may read.
  app.get("/status", async ({ req }) => Response.json((await (await Caller.of(node, req.raw)).inspect()).status));
  app.get("/metrics", async ({ req }) => {
    const caller = await Caller.of(node, req.raw);
    const families = metricsOf(await caller.inspect());
    reading ??= readQueues(node).finally(() => {
      reading = undefined;
    });
    const byQueue = queueFamilies(await reading, (queue) => caller.may(queueRight("read", queue)));
    const text = prometheusText([...families, ...byQueue]);
    return new Response(text, { headers: { "Content-Type": PROMETHEUS_TYPE } });
  });
  return app;
}

async function readQueues(node: HttpNode): Promise<QueueInfo[]> {
  if (!node.local.versions().some(({ name }) => name === "viewstampJobs")) return [];
  try {
    const queues: QueueInfo[] = [];
    for await (const queue of allQueues(new Caller(node, undefined, undefined))) queues.push(queue);
    return queues;
  } catch (error) {
    // A node that cannot read its state, for example during a restore, must still show its other metrics.
    if (error instanceof ViewstampError) return [];
    throw error;
  }
}
