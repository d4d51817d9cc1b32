// The application of start.mjs. It imports nothing else, so that the package pays for each built-in module that it
// loads.
const [entry, data] = process.argv.slice(2);

const began = performance.now();
const usage = process.cpuUsage();
const { open } = await import(entry);
const imported = performance.now();
const app = await open({ data });
const opened = performance.now();
await app.kv.put({ key: "first", value: "put" });
const ended = performance.now();
const { user, system } = process.cpuUsage(usage);

const times = {
  import: imported - began,
  open: opened - imported,
  "first put": ended - opened,
  total: ended - began,
  "CPU of all threads": (user + system) / 1000,
};
console.log(JSON.stringify(times));
await app.close();
