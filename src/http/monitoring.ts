/**
 * Probes, status and metrics (docs/reference/metrics.md).
 * @module
 */

import { Hono } from "hono";
import { readScope } from "../auth/rights.ts";
import { ViewstampError } from "../protocol/errors.ts";
import { readableStatus } from "../protocol/memory-uses.ts";
import type { HttpNode, Inspection } from "../replica/monitor.ts";
import { authenticate } from "./authentication.ts";
import { metricsOf } from "./metrics.ts";
import { PROMETHEUS_TYPE, prometheusText } from "./prometheus.ts";

const NOT_RUNNING = "this node is starting or stopping";

export function monitoringRoutes(node: HttpNode): Hono {
  // Any valid credential will do, whatever its rights: status and metrics contain no key, lock name or value.
  const inspectFor = async (request: Request): Promise<Inspection> => {
    const principal = await authenticate(node, request);
    const inspection = await node.inspect();
    if (inspection === undefined) throw new ViewstampError("Closed", `${NOT_RUNNING}: try again, or ask another node`);
    return { ...inspection, status: readableStatus(inspection.status, principal && readScope(principal.rights)) };
  };
  const app = new Hono();
  // Load balancers differ in their default method: HAProxy sends OPTIONS.
  app.all("/livez", (context) => context.json({ live: true }));
  app.on("ALL", ["/readyz", "/health"], async (context) => {
    const { obstacle: reason } = (await node.inspect()) ?? { obstacle: NOT_RUNNING };
    return reason === undefined ? context.json({ ready: true }) : context.json({ ready: false, reason }, 503);
  });
  app.get("/status", async ({ req }) => Response.json((await inspectFor(req.raw)).status));
  app.get("/metrics", async ({ req }) => {
    const text = prometheusText(metricsOf(await inspectFor(req.raw)));
    return new Response(text, { headers: { "Content-Type": PROMETHEUS_TYPE } });
  });
  return app;
}
