// A node of million-rows.ts, with default options. It prints its events and its pauses.
import { startReplica } from "../../../mod.ts";
import { fileStorage } from "../../../src/kernel/storage/file.ts";
import { PauseProbe } from "../../harness/pause-probe.ts";
import { bank, upgradedBank } from "./bank.ts";

const [id, cluster, data, version] = process.argv.slice(2);
const print = (fact: object) => console.log(JSON.stringify(fact));
const machines = [version === "1" ? bank : upgradedBank()];
const replica = await startReplica({
  id,
  cluster: JSON.parse(cluster),
  storage: fileStorage(data),
  machines,
  observer: print,
});
new PauseProbe(10, (pause) => print({ event: "pause", ...pause }));
process.on("SIGTERM", () => replica.stop().then(() => process.exit()));
process.stdin.on("end", () => process.exit()).resume();
