/**
 * A node's HTTP routes, with the runtime's hash function. Only nodes with a port load this module.
 * @module
 */
import { builtin } from "../../../transports/builtin.ts";
import type { HttpRoutes } from "../../kernel/replica/monitor.ts";
import { nodeRoutes } from "../http/app.ts";

export const httpRoutes: HttpRoutes = (node) =>
  nodeRoutes(node, (bytes) => builtin("crypto").createHash("sha256").update(bytes).digest("base64"));
