/**
 * Delivers webhooks for many tenants. A tenant is a group, which has its own limits. An endpoint is a key, so its
 * events arrive in order.
 * @module
 */
import { createHmac } from "node:crypto";
import type { App } from "viewstamp";
import { PermanentError } from "viewstamp/jobs";

export type Queues = { hooks: string };
export type Endpoint = { readonly url: string; readonly secret: string };

/** An endpoint is named `TENANT/ENDPOINT`, and an event `TENANT/ENDPOINT/EVENT`. */
export interface Webhooks {
  /** Sets or corrects an endpoint, and tries its pending event again at once. */
  register(key: string, endpoint: Endpoint): Promise<void>;
  /** Returns false for an unknown endpoint. Safe to repeat, on any copy. */
  publish(key: string, event: string, body: string): Promise<boolean>;
}

export async function service({ jobs, kv }: App<Queues>, send: typeof fetch = fetch): Promise<Webhooks> {
  const perTenant = { groupConcurrency: 4, groupRate: { limit: 20, perMs: 1000 }, groupMaxWaiting: 1000 };
  const retries = { attempts: 36, backoffMs: 1000, maxBackoffMs: 3_600_000, jitter: 0.2 };
  await jobs.configure("hooks", { ...perTenant, ...retries, failedHoldsKey: true });

  jobs.work(
    "hooks",
    async ({ id, key, data: body, signal }) => {
      const { url, secret }: Endpoint = JSON.parse(`${(await kv.get(`endpoints/${key}`))?.value}`);
      const time = `${Math.floor(Date.now() / 1000)}`;
      const signature = createHmac("sha256", secret).update(`${id}.${time}.${body}`).digest("base64");
      // A crash after the request repeats it, and the receiver can tell that by the id.
      const headers = { "webhook-id": id, "webhook-timestamp": time, "webhook-signature": `v1,${signature}` };
      const response = await send(url, { method: "POST", headers, body, signal, redirect: "manual" });
      await response.body?.cancel();
      if (response.status === 410) throw new PermanentError("the endpoint is gone");
      if (!response.ok) throw new Error(`the endpoint answered ${response.status}`);
    },
    { concurrency: 64, timeLimitMs: 15_000, onError: (error, job) => console.log(`${job?.id ?? "worker"}: ${error}`) },
  );

  return {
    async register(key, { url, secret }) {
      await kv.put({ key: `endpoints/${key}`, value: JSON.stringify({ url, secret }) });
      await jobs.retryAll("hooks", "failed", { key });
      const [delayed] = (await jobs.list("hooks", { key, state: "delayed" })).jobs;
      if (delayed !== undefined) await jobs.reschedule("hooks", delayed.id, { delayMs: 0 });
    },

    async publish(key, event, body) {
      if ((await kv.get(`endpoints/${key}`)) === undefined) return false;
      await jobs.add("hooks", body, { id: `${key}/${event}`, key, group: key.split("/")[0] });
      return true;
    },
  };
}
