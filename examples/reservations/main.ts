/**
 * Books one seat and lets the hold on another expire. The node restarts before any worker runs, and both mails are
 * still sent.
 * @module
 */
import { deepEqual, rejects } from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { open } from "viewstamp";
import seats from "./machine.ts";

async function reserve(data: string): Promise<void> {
  await using app = await open({ data, machines: [seats] });
  await app.machines.seats.hold({ seat: "1A", guest: "ann" });
  await app.machines.seats.book({ seat: "1A", guest: "ann" });
  await app.machines.seats.hold({ seat: "1B", guest: "bob" });
  await rejects(app.machines.seats.book({ seat: "1A", guest: "bob" }), { code: "NOT_HELD" });
}

async function sendMails(data: string, count: number): Promise<string[]> {
  await using app = await open({ data, machines: [seats] });
  const sent: string[] = [];
  await new Promise<void>((resolve) => {
    app.jobs.work("mail", (job) => {
      const { to, text } = job.data as { to: string; text: string };
      console.log(`mail to ${to}: ${text}`);
      if (sent.push(to) === count) resolve();
    });
  });
  return sent;
}

const data = await mkdtemp(join(tmpdir(), "reservations-"));
try {
  await reserve(data);
  deepEqual(await sendMails(data, 2), ["ann", "bob"]);
} finally {
  await rm(data, { recursive: true });
}
