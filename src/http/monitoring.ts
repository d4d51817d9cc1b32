/**
 * Probes, status and metrics (docs/reference/metrics.md).
 * @module
 */

import { Hono } from "hono";
import { ViewstampError } from "../protocol/errors.ts";
import type { HttpNode } from "../replica/monitor.ts";
import { Caller } from "./dashboard/caller.ts";
import { allQueues, queueRight } from "./dashboard/jobs.ts";
import { metricsOf } from "./metrics.ts";
import { type Family, PROMETHEUS_TYPE, prometheusText } from "./prometheus.ts";
import { queueFamilies } from "./queue-metrics.ts";

const NOT_RUNNING = "this node is starting or stopping";

export function monitoringRoutes(node: HttpNode): Hono {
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
    const text = prometheusText([...metricsOf(await caller.inspect()), ...(await queueMetrics(caller))]);
    return new Response(text, { headers: { "Content-Type": PROMETHEUS_TYPE } });
  });
  return app;
}

async function queueMetrics(caller: Caller): Promise<Family[]> {
  const { node } = caller;
  if (!node.local.versions().some(({ name }) => name === "viewstampJobs")) return [];
  try {
    const queues = allQueues(new Caller(node, undefined, undefined));
    return await queueFamilies(queues, (queue) => caller.may(queueRight("read", queue)));
  } catch (error) {
    // A node that cannot read its state, for example during a restore, must still show its other metrics.
    if (error instanceof ViewstampError) return [];
    throw error;
  }
}
