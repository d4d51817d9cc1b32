// Gives the README's commands to a real kube-apiserver, with etcd and the controllers that make pods, on loopback.
// There is no kubelet, so no pod runs. The test uses the programs on the PATH, and otherwise installs them from
// conda-forge.
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { cpSync, existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { equipment, LINUX, needing } from "../harness/needs.ts";
import { freePorts } from "../harness/ports.ts";
import { until } from "../harness/until.ts";
import { root } from "../runtimes.ts";
import { BASH, blocksUnder, Shell, succeeds } from "./shell.ts";

const PROGRAMS = ["etcd", "kube-apiserver", "kube-controller-manager", "kubectl"];
const PACKAGES = ["etcd", "kubernetes-server", "kubernetes-client"];
const prefix = join(root, "node_modules/.cache/viewstamp/kubernetes");
const isIn = (folders: string[]) => PROGRAMS.every((name) => folders.some((folder) => existsSync(join(folder, name))));
const isInstalled = isIn([join(prefix, "bin"), ...process.env.PATH.split(":")]);
const installer = ["micromamba", "mamba", "conda"].find((name) => succeeds(name, "--version"));
const KUBERNETES = equipment(`${PROGRAMS.join(", ")}, or micromamba`, isInstalled || installer !== undefined);
const blocks = blocksUnder("Kubernetes", "apply", "replacePods");

const shell = new Shell();
const servers: ChildProcess[] = [];
let log = "";

function start(program: string, flags: Record<string, string | number>): void {
  const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
  const server = spawn(program, args, { cwd: shell.project.folder, env: shell.env });
  for (const stream of [server.stdout, server.stderr]) stream.on("data", (text) => (log = (log + text).slice(-8000)));
  servers.push(server);
}

const eventually = <Found>(what: string, check: () => Promise<Found>) => until(() => `${what}\n${log}`, check);

async function startControlPlane(): Promise<void> {
  const [etcd, peers, api] = await freePorts(3);
  const token = randomUUID();
  const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  const cluster = { server: `https://127.0.0.1:${api}`, "certificate-authority": "certificates/apiserver.crt" };
  shell.project.write({
    "accounts.key": privateKey.export({ type: "pkcs1", format: "pem" }),
    "tokens.csv": `${token},tester,tester,system:masters\n`,
    kubeconfig: {
      apiVersion: "v1",
      kind: "Config",
      clusters: [{ name: "test", cluster }],
      users: [{ name: "test", user: { token } }],
      contexts: [{ name: "test", context: { cluster: "test", user: "test", namespace: "locks" } }],
      "current-context": "test",
    },
  });
  // The developer's own clusters are out of reach.
  shell.env.KUBECONFIG = join(shell.project.folder, "kubeconfig");
  shell.env.KUBECACHEDIR = join(shell.project.folder, "cache");
  shell.env.PATH += `:${prefix}/bin`;
  start("etcd", {
    "data-dir": "etcd",
    "listen-client-urls": `http://127.0.0.1:${etcd}`,
    "advertise-client-urls": `http://127.0.0.1:${etcd}`,
    "listen-peer-urls": `http://127.0.0.1:${peers}`,
    "initial-advertise-peer-urls": `http://127.0.0.1:${peers}`,
    "initial-cluster": `default=http://127.0.0.1:${peers}`,
  });
  start("kube-apiserver", {
    "etcd-servers": `http://127.0.0.1:${etcd}`,
    "bind-address": "127.0.0.1",
    "advertise-address": "127.0.0.1",
    "endpoint-reconciler-type": "none",
    "secure-port": api,
    "cert-dir": "certificates",
    "token-auth-file": "tokens.csv",
    "service-cluster-ip-range": "10.96.0.0/24",
    "service-account-issuer": cluster.server,
    "service-account-key-file": "accounts.key",
    "service-account-signing-key-file": "accounts.key",
  });
  await eventually("the API server is ready", () => shell.run("kubectl get --raw /readyz").catch(() => false));
  start("kube-controller-manager", {
    kubeconfig: "kubeconfig",
    controllers: "statefulset,serviceaccount,disruption",
    "leader-elect": "false",
    "secure-port": 0,
  });
}

const get = async (what: string) => JSON.parse(await shell.run(`kubectl get ${what} --output json`));
const namesOf = async (what: string) => (await get(what)).items.map(({ metadata }) => metadata.name);

needing(
  test,
  LINUX,
  BASH,
  KUBERNETES,
)("Kubernetes accepts the files at the level `restricted`", async () => {
  if (!isInstalled)
    execFileSync(installer, ["create", "-y", "-p", prefix, "-c", "conda-forge", "--override-channels", ...PACKAGES]);
  cpSync(join(root, "examples/deploy/kubernetes"), join(shell.project.folder, "kubernetes"), { recursive: true });
  await shell.install();
  await startControlPlane();
  await shell.run(`kubectl create namespace locks
    kubectl label namespace locks pod-security.kubernetes.io/{enforce,warn}=restricted`);
  await eventually("the namespace has its account", async () => (await namesOf("serviceaccounts")).length > 0);
  assert.match(await shell.run("kubectl run control --image none").catch(String), 'violates PodSecurity "restricted');

  // A StatefulSet that breaks the level, and a deprecated field, get only a warning.
  await shell.run(blocks.apply.replaceAll("kubectl", "$& --warnings-as-errors"));

  // No pod becomes ready, so the second and third exist only if they do not wait for the first.
  await eventually("all pods are admitted", async () => (await namesOf("pods")).length === 3);
  const pods = ["viewstamp-0", "viewstamp-1", "viewstamp-2"];
  assert.equal(await namesOf("pods"), pods);
  assert.equal(
    await namesOf("persistentvolumeclaims"),
    pods.map((pod) => `data-${pod}`),
  );
  for (const { spec } of (await get("services")).items) {
    const selector = Object.entries(spec.selector).map((pair) => pair.join("="));
    assert.equal(await namesOf(`pods --selector ${selector}`), pods);
  }
  await eventually("the budget covers the pods", async () => (await get("pdb viewstamp")).status.expectedPods === 3);

  for (const { spec } of (await get("pods")).items) {
    const [{ image, env }] = spec.containers;
    const variable = (wanted: string) => env.find(({ name }) => name === wanted).value;
    assert.is(image, "registry.example/viewstamp:1");
    assert.match(variable("VIEWSTAMP_CLUSTER"), `${spec.hostname}=ws://${spec.hostname}.${spec.subdomain}.`);
    const { secretName } = spec.volumes.find(({ secret }) => secret).secret;
    const files = Object.keys((await get(`secret ${secretName}`)).data).map((key) => `/etc/viewstamp/${key}`);
    assert.equal(files, [variable("VIEWSTAMP_SECRET_FILE")]);
  }
});

test.after(async () => {
  await Promise.all(servers.map((server) => server.kill("SIGKILL") && once(server, "exit")));
});

test.run();
