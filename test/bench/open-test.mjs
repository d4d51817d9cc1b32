// What `openTest` costs a test suite: `npm run build && node test/bench/open-test.mjs`.
async function timed(what, run) {
  const [startedAt, usage] = [performance.now(), process.cpuUsage()];
  const result = await run();
  const { user, system } = process.cpuUsage(usage);
  console.log(
    `${what}: ${(performance.now() - startedAt).toFixed(1)} ms, ${((user + system) / 1000).toFixed(1)} ms of CPU`,
  );
  return result;
}

const { openTest } = await timed("import", () => import("../../dist/entry/testing.js"));
for (const round of ["first", "second"]) {
  const app = await timed(`${round} openTest`, () => openTest({ now: Date.UTC(2030, 0, 1) }));
  let runs = 0;
  await timed(`${round} month of a daily schedule`, async () => {
    app.jobs.work("report", () => void runs++);
    await app.jobs.schedule("daily", { queue: "report", cron: "0 9 * * *", timeZone: "Europe/Berlin" });
    await app.advance(31 * 86_400_000);
  });
  await app.close();
  if (runs !== 31) throw new Error(`${runs} runs instead of 31`);
}
