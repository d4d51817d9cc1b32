/**
 * A shop's logic. It is the same on a laptop, in a test, and in ten copies.
 * @module
 */
import type { App } from "viewstamp";

export interface Queues {
  receipt: { readonly order: string };
}

export interface Shop {
  /** Returns whether the order is new. Safe to repeat, on any copy. */
  place(order: string): Promise<boolean>;
  stateOf(order: string): Promise<"unknown" | "placed" | "confirmed">;
}

export function service(app: App<Queues>, sendReceipt: (order: string) => Promise<void>): Shop {
  // A job runs again if its process dies, so give the mail provider the order as an idempotency key.
  app.jobs.work(
    "receipt",
    async ({ data: { order } }) => {
      await sendReceipt(order);
      await app.kv.put({ key: `receipts/${order}`, value: "sent" });
    },
    { concurrency: 16 },
  );

  return {
    async place(order) {
      const key = `orders/${order}`;
      // One step, so no crash can leave an order without its job.
      const { done } = await app.commit({
        checks: [{ key, version: 0 }],
        writes: [{ key, value: "placed" }],
        jobs: [{ queue: "receipt", data: { order } }],
      });
      return done;
    },

    async stateOf(order) {
      if ((await app.kv.get(`orders/${order}`)) === undefined) return "unknown";
      return (await app.kv.get(`receipts/${order}`)) === undefined ? "placed" : "confirmed";
    },
  };
}
