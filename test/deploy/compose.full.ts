// Runs the README's commands for Docker Compose. The project gets a name and ports of its own, which keeps its
// containers, volumes and images apart from a real installation. The base image and the build cache stay.
import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import { equipment, needing, POSIX } from "../harness/needs.ts";
import { freePorts } from "../harness/ports.ts";
import { root } from "../runtimes.ts";
import { IDS, liveThrough, MEMORY_BYTES, NODE_VARIABLES, patiently } from "./life-cycle.ts";
import { BASH, blocksUnder, Shell, succeeds } from "./shell.ts";

/** This reads only the client's settings. A remote engine would publish the ports on another host. */
function hasLocalEngine(): boolean {
  const args = ["context", "inspect", "--format", "{{.Endpoints.docker.Host}}"];
  const socket = /^unix:\/\/(.*)/.exec(spawnSync("docker", args, { encoding: "utf8" }).stdout ?? "")?.[1];
  return socket !== undefined && existsSync(socket);
}

const ENGINE = equipment("a Docker engine on this host", hasLocalEngine() && succeeds("docker", "version"));
const COMPOSE = equipment("Docker Compose", succeeds("docker", "compose", "version"));
const blocks = blocksUnder("Docker Compose", "start", "write", "restart", "backUp", "restore");

const FOLDER = "examples/deploy/docker";
const name = `viewstamp-test-${randomBytes(4).toString("hex")}`;
const containerOf = (id: string) => `${name}-${id}-1`;

const ADDED_TO_SERVICE = {
  mem_limit: MEMORY_BYTES,
  memswap_limit: MEMORY_BYTES,
  environment: NODE_VARIABLES,
  stop_grace_period: "5m",
  // Each check starts a Node.
  healthcheck: { interval: "30s", timeout: "100s", start_period: "10m" },
};

needing(
  test,
  POSIX,
  ENGINE,
  COMPOSE,
  BASH,
)("a cluster lives under Docker Compose as the README says", async () => {
  const shell = new Shell();
  const ports = await freePorts(IDS.length);
  const withPorts = (text: string) => text.replace(/(?<=127\.0\.0\.1:)700(\d)/g, (_, number) => ports[number - 1]);
  const paste = async (script: string) => void (await shell.run(withPorts(patiently(script))));
  const inside = (id: string, script: string) => shell.run(`docker exec ${containerOf(id)} sh -c '${script}'`);
  const example = (file: string) => readFileSync(join(root, FOLDER, file), "utf8");
  shell.env.COMPOSE_PROJECT_NAME = name;
  shell.project.write({
    [`${FOLDER}/Dockerfile`]: example("Dockerfile"),
    [`${FOLDER}/compose.yaml`]: withPorts(example("compose.yaml")),
    "added.json": { services: Object.fromEntries(IDS.map((id) => [id, ADDED_TO_SERVICE])) },
  });

  await liveThrough({
    shell,
    async start() {
      await shell.install();
      // Packing rewrites the checkout's package.json, which other checks read meanwhile.
      const pack = `cp '${shell.project.tarball()}' $1/viewstamp-0.tgz`;
      await paste(
        blocks.start.replace(/npm pack --pack-destination (\S+)/, pack).replace("compose.yaml", "$&:added.json"),
      );
      await paste(blocks.write);
    },
    restartInTurn: () => paste(blocks.restart.replace("|| break", "|| exit")),
    backUp: () => paste(blocks.backUp),
    restore: () => paste(blocks.restore),
    // Docker does not restart a container after `docker kill`. The end of the container may kill this shell too.
    kill: (id) =>
      paste(`docker exec ${containerOf(id)} sh -c 'kill -9 $(cat /proc/1/task/1/children)' || [ $? = 137 ]`),
    restartsOf: async (id) => Number(await shell.run(`docker inspect --format '{{.RestartCount}}' ${containerOf(id)}`)),
    memoryLimitOf: async (id) =>
      Number(await inside(id, "cd /sys/fs/cgroup; cat memory.max || cat memory/memory.limit_in_bytes")),
    logOf: (id) => shell.run(`docker logs ${containerOf(id)} 2>&1`),
    remove: () => paste(`docker compose --file ${FOLDER}/compose.yaml down --volumes --rmi local --remove-orphans`),
  });
});

test.run();
