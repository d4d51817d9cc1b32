/**
 * `viewstamp snapshot schedule`: the election among its processes, its log and its metrics.
 * @module
 */
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { hostname } from "node:os";
import { connectLocks } from "../../entry/locks.ts";
import { type Family, PROMETHEUS_TYPE, prometheusText } from "../../hosting/http/prometheus.ts";
import { sleep } from "../../kernel/client/aborts.ts";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { systemEnvironment } from "../../kernel/time/environment.ts";
import type { Arguments } from "../arguments.ts";
import { newestView } from "../ask-cluster.ts";
import { type BackupSource, backupSourceOf } from "../backup/file.ts";
import { isS3, s3StoreOf } from "../backup/s3.ts";
import { BackupSchedule, type ScheduleEvent } from "../backup/schedule.ts";
import { type BackupStore, directoryStore } from "../backup/store.ts";
import { exitCode, messageOf, UsageError } from "../exit-codes.ts";
import { onInterruption } from "../interruption.ts";
import type { OptionSpecs } from "../option-spec.ts";
import type { Terminal } from "../output/terminal.ts";
import { onSignals } from "../signals.ts";
import { existingDirectory } from "./log.ts";

const MIN_INTERVAL_MS = 100;
const MAX_INTERVAL_MS = 366 * 86_400_000;

export const scheduleOptions: OptionSpecs = {
  "every-ms": { type: "string", value: "MS", help: "schedule: take a backup every MS" },
  keep: { type: "string", value: "N", help: "schedule: keep the newest N backups of this cluster" },
  metrics: { type: "string", value: "HOST:PORT", help: "schedule: serve Prometheus metrics at this address" },
};

type Log = (event: string, text: string, fields?: object) => void;

export async function schedule(location: string, args: Arguments, terminal: Terminal): Promise<number> {
  const everyMs = args.integer("every-ms", undefined, MIN_INTERVAL_MS, MAX_INTERVAL_MS);
  const keep = args.integer("keep", undefined, 1);
  const address = args.has("metrics") ? metricsAddress(args.text("metrics")) : undefined;
  const store = isS3(location) ? s3StoreOf(location, args) : directoryStore(await existingDirectory(location));
  const source = backupSourceOf(args);
  const view = await newestView(source, source.timeoutMs);
  if (view instanceof ViewstampError) throw view;
  const log: Log = (event, text, fields) => {
    const time = new Date().toISOString();
    if (args.has("json")) terminal.jsonLog(JSON.stringify({ event, time, text, ...fields }));
    else terminal.textLog(`${terminal.messageStyle.dim(time)} ${text}`);
  };
  const observer = (event: ScheduleEvent): void => logEvent(event, log);
  const backups = new BackupSchedule({ source, store, clusterId: view.clusterId, everyMs, keep, observer });
  const server = address && (await serveMetrics(address, () => metricsOf(backups, store.location, everyMs), log));
  const stop = new AbortController();
  const stopWatching = onInterruption(() => stop.abort(), ["SIGTERM", "SIGINT"]);
  // Log rotation sends SIGHUP, which must not end the backups.
  const stopIgnoring = onSignals(["SIGHUP"], () => log("warning", "ignored SIGHUP"));
  try {
    if (view.machines.some(({ name }) => name === "locks")) {
      await whileElected(source, store, stop.signal, log, (signal) => backups.run(signal));
    } else {
      log("warning", "the cluster has no lock machine to hold an election, so run only one such process");
      while (!stop.signal.aborted) await sleep(systemEnvironment, await backups.run(stop.signal), stop.signal);
    }
    return exitCode.ok;
  } finally {
    stopWatching();
    stopIgnoring();
    server?.close();
  }
}

/**
 * Each store has its own election, so that one cluster can have several schedules. A leader that fails resigns for the
 * time that `work` returns, because the fault may be its own, such as an expired token or a full disk.
 */
async function whileElected(
  { directory: _, ...access }: BackupSource,
  { id, location }: BackupStore,
  stopped: AbortSignal,
  log: Log,
  work: (signal: AbortSignal) => Promise<number>,
): Promise<void> {
  const onTrouble = (error: Error | undefined): void =>
    error === undefined ? log("connected", "connected again") : log("warning", `waiting: ${messageOf(error)}`);
  await using locks = await connectLocks({ ...access, owner: `${hostname()} ${process.pid}`, lazy: true, onTrouble });
  const lead = async (): Promise<number> => {
    await using election = locks.elect(`viewstamp/snapshot-schedule/${id}`, { signal: stopped });
    log("standby", `standing for election to save to ${location}`);
    for await (const { signal } of election) {
      log("elected", "elected; this process takes the backups");
      const waitMs = await work(signal);
      if (!signal.aborted) return waitMs;
      if (!stopped.aborted) log("standby", "lost the election's lock; standing again");
    }
    return 0;
  };
  while (!stopped.aborted) await sleep(systemEnvironment, await lead(), stopped);
}

function logEvent(event: ScheduleEvent, log: Log): void {
  if (event.event === "saved") log("saved", `saved ${event.file}, ${event.bytes} bytes`, event);
  else if (event.event === "pruned") log("pruned", `pruned ${event.file}`, event);
  else log("failed", `failed: ${messageOf(event.error)}; next attempt in ${event.retryMs} ms`);
}

function metricsOf({ lastSuccessAt, failures }: BackupSchedule, location: string, everyMs: number): Family[] {
  const family = (name: string, type: Family["type"], help: string, value: number): Family => ({
    ...{ name: `viewstamp_snapshot_schedule_${name}`, type, help },
    samples: [{ value, labels: { location } }],
  });
  return [
    family("last_success_timestamp_seconds", "gauge", "When the newest stored backup began.", lastSuccessAt / 1000),
    family("interval_seconds", "gauge", "The time between backups.", everyMs / 1000),
    family("failures_total", "counter", "Failed attempts to list, save, store or prune.", failures),
  ];
}

interface ListenAddress {
  readonly host: string;
  readonly port: number;
}

function metricsAddress(text: string): ListenAddress {
  const [, ipv6, name, port] = /^(?:\[([\da-f:]+)\]|([\w.-]+)):(\d{1,5})$/i.exec(text) ?? [];
  const host = ipv6 ?? name;
  if (host !== undefined && Number(port) <= 65_535) return { host, port: Number(port) };
  throw new UsageError(`--metrics must be HOST:PORT, such as 127.0.0.1:7100, not ${JSON.stringify(text)}`);
}

async function serveMetrics({ host, port }: ListenAddress, families: () => Family[], log: Log): Promise<Server> {
  const server = createServer(({ url = "" }, response) => {
    if (url.split("?")[0] !== "/metrics") response.writeHead(404).end();
    else response.writeHead(200, { "Content-Type": PROMETHEUS_TYPE }).end(prometheusText(families()));
  });
  await once(server.listen(port, host), "listening");
  const url = `http://${host.includes(":") ? `[${host}]` : host}:${(server.address() as AddressInfo).port}/metrics`;
  log("listening", `metrics at ${url}`, { url });
  return server;
}
