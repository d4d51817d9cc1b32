// The package as the manual's programs see it in programs.test.ts. A `transport` keeps the node in the main thread,
// because a thread would compile the sources again for each program.
import { open as openNode } from "../../mod.ts";
import { webSocket } from "../../transports/websocket.ts";
import { PATIENT_CLIENT } from "../harness/patient.ts";

export * from "../../mod.ts";

export const unclosed = new Set<{ close(options): Promise<void> }>();

export async function open(options) {
  const app = await openNode({ ...PATIENT_CLIENT, ...options, transport: webSocket() });
  unclosed.add(app);
  app.node?.stopped.then(() => unclosed.delete(app));
  return app;
}
