// Runs the README's commands for systemd. One host stands in for three, so each node's unit and folders get a name of
// their own, which also keeps them apart from a real installation.
import { randomBytes } from "node:crypto";
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import { equipment, LINUX, needing, ROOT } from "../harness/needs.ts";
import { freePorts } from "../harness/ports.ts";
import { root } from "../runtimes.ts";
import { IDS, liveThrough, MEMORY_BYTES, NODE_VARIABLES, patiently } from "./life-cycle.ts";
import { BASH, blocksUnder, Shell } from "./shell.ts";

const SYSTEMD = equipment("systemd as the host's service manager", existsSync("/run/systemd/system"));
const CGROUPS = equipment("cgroup v2", existsSync("/sys/fs/cgroup/cgroup.controllers"));
const blocks = blocksUnder("systemd", "secret", "install", "write", "restart", "backUp", "stop", "restore", "start");

const name = `viewstamp-test-${randomBytes(4).toString("hex")}`;
const unitOf = (id: string) => `${name}-${id}`;
/** The unit sees neither /home nor /tmp. */
const prefix = `/opt/${name}`;

const ADDED_TO_UNIT = [
  "[Service]",
  `Environment=PATH=${prefix}/bin`,
  `MemoryMax=${MEMORY_BYTES}`,
  "MemorySwapMax=0",
  "TimeoutStopSec=5min",
  ...Object.entries(NODE_VARIABLES).map(([variable, value]) => `Environment=${variable}=${value}`),
].join("\n");

needing(
  test,
  LINUX,
  SYSTEMD,
  CGROUPS,
  ROOT,
  BASH,
)("a cluster lives under systemd as the README says", async () => {
  const shell = new Shell();
  const ports = await freePorts(IDS.length);
  const folderOf = (id: string) => join(shell.project.folder, id);
  const localized = (id: string, text: string) =>
    text
      .replace(/(?<=\/|StateDirectory=|systemctl .*)viewstamp\b/g, unitOf(id))
      .replace(/10\.0\.0\.(\d):7001/g, (_, host) => `127.0.0.1:${ports[host - 1]}`);
  const on = async (ids: string[], script: string) => {
    for (const id of ids) await shell.run(localized(id, patiently(script)), folderOf(id));
  };
  const property = (id: string, key: string) => shell.run(`systemctl show --value --property ${key} ${unitOf(id)}`);

  await liveThrough({
    shell,
    async start() {
      await shell.install(prefix);
      const example = (file: string) => readFileSync(join(root, "examples/deploy/systemd", file), "utf8");
      for (const id of IDS) {
        const write = (file: string, text: string) => writeFileSync(join(folderOf(id), "systemd", file), text);
        mkdirSync(join(folderOf(id), "systemd"), { recursive: true });
        write("node.json", localized(id, example("node.json")).replace('"id": "a"', `"id": "${id}"`));
        write(`${unitOf(id)}.service`, `${localized(id, example("viewstamp.service"))}\n${ADDED_TO_UNIT}\n`);
      }
      await on(["a"], blocks.secret);
      for (const id of ["b", "c"]) cpSync(join(folderOf("a"), "secret"), join(folderOf(id), "secret"));
      await on(IDS, blocks.install);
      await on(["a"], blocks.write);
    },
    restartInTurn: () => on(IDS, blocks.restart),
    backUp: () => on(["a"], blocks.backUp),
    async restore() {
      await on(IDS, blocks.stop);
      await on(["a"], blocks.restore);
      await on(IDS, blocks.start);
    },
    kill: (id) => on([id], "systemctl kill --signal KILL viewstamp"),
    restartsOf: async (id) => Number(await property(id, "NRestarts")),
    memoryLimitOf: async (id) =>
      Number(readFileSync(`/sys/fs/cgroup${await property(id, "ControlGroup")}/memory.max`, "utf8")),
    logOf: (id) => shell.run(`journalctl --sync; journalctl --output cat --unit ${unitOf(id)}`),
    async remove() {
      for (const unit of IDS.map(unitOf))
        await shell.run(`if [ -e /etc/systemd/system/${unit}.service ]; then systemctl disable --now ${unit}; fi
          if systemctl is-failed ${unit}; then systemctl reset-failed ${unit}; fi
          rm -rf /etc/systemd/system/${unit}.service /etc/${unit} /var/lib/${unit} /var/lib/private/${unit}`);
      await shell.run(`rm -rf ${prefix}; systemctl daemon-reload`);
    },
  });
});

test.run();
