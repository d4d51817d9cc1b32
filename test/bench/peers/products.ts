// How to start three servers of each product, and its usual npm client. All have their default settings unless a
// comment says otherwise.
import { type ChildProcess, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { connect } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import { WebSocket } from "ws";
import { freePorts } from "../../harness/ports.ts";
import { getRuntime, type RuntimeName, root } from "../../runtimes.ts";
import { bundle, newDirectory, retrying, startServer, startViewstamp } from "../servers.ts";

export interface Client {
  put?(key: string, value: string): Promise<unknown>;
  get?(key: string): Promise<string | undefined>;
  /**
   * Resolves to the release. Without `contended` the lock is known to be free, for which some products have a cheaper
   * recipe.
   */
  lock?(name: string, contended: boolean): Promise<() => Promise<unknown>>;
  /**
   * Takes a free lock, and under it writes a key and adds a job, then unlocks. Without jobs, a second key stands for
   * one.
   */
  task?(name: string, key: string, value: string): Promise<unknown>;
  /** Adds a job of three steps, works it, and awaits its result. */
  job?(data: string): Promise<unknown>;
  /** Resolves once `onChange` will be called for each change of a key with this prefix. */
  watch?(prefix: string, onChange: () => void): Promise<unknown>;
  /** Plain `fetch`, to each server in turn. */
  readonly http?: Pick<Client, "put" | "get">;
  readonly edge?: Pick<Client, "put" | "get">;
  /** Each call in flight has an edge client of its own, so no calls share a request. */
  readonly edgeAlone?: Pick<Client, "put" | "get">;
  close(): unknown;
}

export interface Cluster {
  readonly servers: readonly ChildProcess[];
  readonly urls?: string[];
  /** With `timeoutMs`, calls are expected to fail, and the client is tuned to recover quickly. */
  connect(timeoutMs?: number): Promise<Client>;
  /** The index of the primary, if the product has a failover. */
  primary?(): Promise<number>;
}

export interface Product {
  readonly name: string;
  readonly version: string;
  readonly hasFailOver?: true;
  /** viewstamp's nodes on Bun or Deno, which take part in fewer rows. */
  readonly isOtherRuntime?: true;
  start(): Promise<Cluster>;
}

const HOST = "127.0.0.1";
const THREE = [0, 1, 2];
let clientBundle: string | undefined;
let clientCopies = 0;

export const OTHER_PRODUCTS: readonly string[] = ["etcd", "ZooKeeper", "Redlock", "Bun", "Deno", "floor"];

/**
 * viewstamp on Node, and those of `others` that are installed. `folder` has the clients in `node_modules`, and may have
 * unpacked Debian packages in `root`.
 */
export function installedProducts(folder: string, others: readonly string[]): Product[] {
  const load = createRequire(join(folder, "package.json"));
  const peer = (client: string, path: string, product: typeof etcd) => {
    const program = [join(folder, "root", path), path].find(existsSync);
    if (program !== undefined && existsSync(join(folder, "node_modules", client))) return product(program, load);
    console.error(`Left out ${product.name}: its server or ${client} is not installed.`);
    return [];
  };
  const products = {
    etcd: () => peer("etcd3", "/usr/bin/etcd", etcd),
    ZooKeeper: () => peer("node-zookeeper-client", "/usr/share/java/zookeeper.jar", zooKeeper),
    Redlock: () => peer("@sesamecare-oss/redlock", "/usr/bin/redis-server", redlock),
    Bun: () => viewstampOn("Bun"),
    Deno: () => viewstampOn("Deno"),
    floor,
  };
  return [viewstamp(), ...others.flatMap((name) => products[name]())];
}

function versionIn([program, ...args]: string[]): string {
  return /\d+\.\d+\.\d+/.exec(spawnSync(program!, args, { encoding: "utf8" }).stdout ?? "")?.[0] ?? "?";
}

function indexOfPrimary(isPrimary: (index: number) => Promise<boolean>): Promise<number> {
  return retrying(async () => {
    const index = (await Promise.all(THREE.map(isPrimary))).indexOf(true);
    if (index < 0) throw new Error("no server is the primary");
    return index;
  });
}

export function viewstamp(cli = bundle("src/cli/main.ts")): Product {
  const version = `${versionIn([process.execPath, cli, "--version"])} on Node ${process.versions.node}`;
  return { name: "viewstamp", hasFailOver: true, version, start: starterOf(cli, [process.execPath]) };
}

/** The nodes run the sources, as in the manual's installs for Bun and Deno. The client stays on Node. */
function viewstampOn(name: "Bun" | "Deno"): Product {
  const { command, version } = getRuntime(name.toLowerCase() as RuntimeName);
  const start = starterOf(join(root, "src/cli/main.ts"), ["env", "DENO_NO_UPDATE_CHECK=1", ...command]);
  return { name, version, isOtherRuntime: true, start };
}

function starterOf(cli: string, runtime: readonly string[]): Product["start"] {
  // Each product gets its own copy of the client, so that the turns of one do not warm up the client of another.
  clientBundle ??= bundle("test/bench/peers/viewstamp-client.ts");
  const client = import(`${clientBundle}?${clientCopies++}`);
  return async () => {
    const { urls, servers } = await startViewstamp([cli], [], false, runtime);
    const isPrimary = async (index: number) => {
      const status = await (await fetch(`${urls[index]!.replace("ws", "http")}/status`)).json();
      return status.role === "primary";
    };
    return {
      servers,
      urls,
      connect: async () => (await client).connectViewstamp(urls),
      primary: () => indexOfPrimary(isPrimary),
    };
  };
}

function etcd(program: string, load: NodeRequire): Product {
  async function start(): Promise<Cluster> {
    const urls = (await freePorts(6)).map((port) => `http://${HOST}:${port}`);
    const members = THREE.map((index) => `n${index}=${urls[3 + index]}`).join(",");
    const servers = THREE.map((index) => {
      const own = `--name n${index} --data-dir data --initial-cluster ${members}`;
      const clients = `--listen-client-urls ${urls[index]} --advertise-client-urls ${urls[index]}`;
      const peers = `--listen-peer-urls ${urls[3 + index]} --initial-advertise-peer-urls ${urls[3 + index]}`;
      return startServer([program, ...`${own} ${clients} ${peers}`.split(" ")]);
    });
    const primary = () =>
      indexOfPrimary(async (index) => {
        const response = await fetch(`${urls[index]}/v3/maintenance/status`, { method: "POST", body: "{}" });
        const { leader, header } = await response.json();
        return leader === header.member_id;
      });
    await primary();
    return { servers, urls, primary, connect: (timeoutMs) => etcdClient(load, urls.slice(0, 3), timeoutMs) };
  }
  return { name: "etcd", hasFailOver: true, version: versionIn([program, "--version"]), start };
}

/** One lease per client. The client's own `lock` takes a lease for each lock, and is slower. */
async function etcdClient(load: NodeRequire, hosts: string[], timeoutMs?: number): Promise<Client> {
  const { noop } = load("cockatiel");
  // Expired deadlines open the client's circuit breaker for 5 s, and the gap would then measure the breaker.
  const recovery = timeoutMs && {
    faultHandling: { host: () => noop, global: noop },
    defaultCallOptions: ({ isStream }) => (isStream ? {} : { deadline: Date.now() + timeoutMs }),
  };
  const client = new (load("etcd3").Etcd3)({ hosts, ...recovery });
  const lease = timeoutMs === undefined ? await client.lease(30).grant() : undefined;
  const take = async (name: string) => {
    const create = client.put(name).value("").lease(lease);
    if (!(await client.if(name, "Create", "==", 0).then(create).commit()).succeeded)
      throw new Error("the lock is held");
    return name;
  };
  const queueFor = async (name: string) => {
    const key = `${name}/${lease}`;
    const { header } = await client.put(key).value("").lease(lease);
    for (;;) {
      const queue = await client.getAll().prefix(`${name}/`).sort("Create", "Ascend").exec();
      const ahead = queue.kvs.findLast((one) => Number(one.create_revision) < Number(header.revision));
      if (ahead === undefined) return key;
      const from = String(Number(queue.header.revision) + 1);
      const watcher = await client.watch().key(ahead.key).startRevision(from).create();
      await once(watcher, "delete");
      watcher.cancel().catch(() => {});
    }
  };
  let turn = 0;
  const post = async (route: string, body: object) => {
    const response = await fetch(`${hosts[turn++ % 3]}/v3/kv/${route}`, { method: "POST", body: JSON.stringify(body) });
    if (!response.ok) throw new Error(await response.text());
    return response.json();
  };
  const gateway = {
    put: (key, value) => post("put", { key: btoa(key), value: btoa(value) }),
    get: async (key) => atob((await post("range", { key: btoa(key) })).kvs[0].value),
  };
  return {
    http: gateway,
    edge: gateway,
    edgeAlone: gateway,
    watch: async (prefix, onChange) => (await client.watch().prefix(prefix).create()).on("put", onChange),
    put: (key, value) => client.put(key).value(value).exec(),
    get: (key) => client.get(key).string(),
    async lock(name, contended) {
      const key = await (contended ? queueFor(name) : take(name));
      return () => client.delete().key(key).exec();
    },
    async task(name, key, value) {
      await take(name);
      const writes = [client.put(key).value(value), client.put(`job-${name}`).value(value), client.delete().key(name)];
      const transaction = client.if(name, "Lease", "==", lease).then(...writes);
      if (!(await transaction.commit()).succeeded) throw new Error("the lock is lost");
    },
    close: () => client.close(),
  };
}

function zooKeeper(jar: string, load: NodeRequire): Product {
  const libraries = [
    "zookeeper",
    "zookeeper-jute",
    "netty-all",
    "slf4j-api",
    "slf4j-nop",
    "snappy-java",
    "metrics-core",
    "commons-io",
  ];
  const classPath = libraries.flatMap((name) => [join(jar, `../${name}.jar`), `/usr/share/java/${name}.jar`]).join(":");
  const java = ["java", "-cp", classPath];
  async function start(): Promise<Cluster> {
    const ports = await freePorts(9);
    const members = THREE.map((index) => `server.${index + 1}=${HOST}:${ports[3 + index]}:${ports[6 + index]}`);
    const servers = THREE.map((index) => {
      const directory = newDirectory();
      // Debian's settings, without the web server, whose port would clash, and without the limit on connections.
      const settings = `tickTime=2000 initLimit=10 syncLimit=5 admin.enableServer=false maxClientCnxns=0 clientPortAddress=${HOST}`;
      const lines = [...settings.split(" "), `dataDir=${directory}/data`, `clientPort=${ports[index]}`, ...members];
      writeFileSync(join(directory, "zoo.cfg"), lines.join("\n"));
      writeFileSync(join(directory, "data/myid"), String(index + 1));
      return startServer([...java, "org.apache.zookeeper.server.quorum.QuorumPeerMain", "./zoo.cfg"], directory);
    });
    const primary = () =>
      indexOfPrimary(async (index) => {
        const socket = connect(ports[index]!, HOST);
        socket.write("srvr");
        return /Mode: (\w+)/.exec(await text(socket))![1] === "leader";
      });
    await primary();
    const hosts = THREE.map((index) => `${HOST}:${ports[index]}`).join(",");
    return { servers, primary, connect: () => zooKeeperClient(load("node-zookeeper-client"), hosts) };
  }
  return {
    name: "ZooKeeper",
    hasFailOver: true,
    version: versionIn([...java, "org.apache.zookeeper.version.VersionInfoMain"]),
    start,
  };
}

/** This client has no `sync`, so its reads are local ones, which are not linearizable. */
async function zooKeeperClient({ createClient, CreateMode, Exception }, hosts: string): Promise<Client> {
  const client = createClient(hosts);
  client.connect();
  await once(client, "connected");
  const methods = ["create", "mkdirp", "setData", "getData", "getChildren", "exists", "remove"];
  const [create, mkdirp, setData, getData, getChildren, exists, remove] = methods.map((method) =>
    promisify(client[method].bind(client)),
  );
  await mkdirp("/queue");
  const queueFor = async () => {
    const path = await create("/queue/n-", null, CreateMode.EPHEMERAL_SEQUENTIAL);
    for (;;) {
      const queue = (await getChildren("/queue")).map((child: string) => `/queue/${child}`).sort();
      const ahead = queue[queue.indexOf(path) - 1];
      if (ahead === undefined) return path;
      await new Promise((gone) => exists(ahead, gone).then((stat: unknown) => stat || gone(undefined)));
    }
  };
  return {
    put: (key, value) =>
      setData(`/${key}`, Buffer.from(value), -1).catch((error) => {
        if (error.code !== Exception.NO_NODE) throw error;
        return mkdirp(`/${key}`, Buffer.from(value));
      }),
    get: async (key) => String(await getData(`/${key}`)),
    async lock(name, contended) {
      const path = await (contended ? queueFor() : create(`/${name}`, null, CreateMode.EPHEMERAL));
      return () => remove(path);
    },
    async task(name, key, value) {
      const path = await create(`/${name}`, null, CreateMode.EPHEMERAL);
      const data = Buffer.from(value);
      const multi = client.transaction().setData(`/${key}`, data, -1).create(`/job-${name}`, data).remove(path);
      await promisify(multi.commit.bind(multi))();
    },
    close: () => client.close(),
  };
}

const FINISH_TASK = `
  if redis.call("get", KEYS[1]) ~= ARGV[1] then return 0 end
  redis.call("set", KEYS[2], ARGV[2])
  redis.call("rpush", KEYS[3], ARGV[2])
  return redis.call("del", KEYS[1])`;

/** Three independent servers that sync every write. */
function redlock(program: string, load: NodeRequire): Product {
  const libraries = join(program, `../../lib/${process.arch === "arm64" ? "aarch64" : "x86_64"}-linux-gnu`);
  const redis = ["env", `LD_LIBRARY_PATH=${libraries}`, program];
  async function start(): Promise<Cluster> {
    const ports = await freePorts(3);
    const settings = `--bind ${HOST} --appendonly yes --appendfsync always`.split(" ");
    const servers = ports.map((port) => startServer([...redis, "--port", String(port), ...settings]));
    async function connect(): Promise<Client> {
      const clients = ports.map((port) => new (load("ioredis").Redis)({ host: HOST, port }).on("error", () => {}));
      await Promise.all(clients.map((client) => client.ping()));
      for (const client of clients) client.defineCommand("finishTask", { numberOfKeys: 3, lua: FINISH_TASK });
      const locks = new (load("@sesamecare-oss/redlock").Redlock)(clients).on("error", () => {});
      return {
        async lock(name) {
          const lock = await locks.acquire([name], 5000);
          return () => lock.release();
        },
        async task(name, key, value) {
          const lock = await locks.acquire([name], 5000);
          const done = await Promise.all(
            clients.map((client) => client.finishTask(name, key, "jobs", lock.value, value)),
          );
          if (done.filter(Boolean).length < 2) throw new Error("the lock is lost");
        },
        close: () => clients.map((client) => client.disconnect()),
      };
    }
    return { servers, connect };
  }
  return { name: "Redlock", version: `on Redis ${versionIn([...redis, "--version"])}`, start };
}

function floor(): Product {
  async function start(): Promise<Cluster> {
    const ports = (await freePorts(3)).map(String);
    const node = [process.execPath, join(import.meta.dirname, "floor-node.mjs")];
    const servers = ports.map((port, index) => startServer([...node, ...(index === 0 ? ports : [port])]));
    return { servers, connect: () => floorClient(`ws://${HOST}:${ports[0]}`) };
  }
  return { name: "floor", version: "", start };
}

/** The puts of one event-loop iteration share a frame, which gets one answer. */
async function floorClient(url: string): Promise<Client> {
  const socket = new WebSocket(url);
  await once(socket, "open");
  const sent: (() => void)[][] = [];
  let frame = { text: "", callers: [] as (() => void)[] };
  socket.on("message", () => {
    for (const resolve of sent.shift()!) resolve();
  });
  const flush = (): void => {
    socket.send(Buffer.from(frame.text, "latin1"));
    sent.push(frame.callers);
    frame = { text: "", callers: [] };
  };
  return {
    put: (key, value) =>
      new Promise<void>((resolve) => {
        frame.text += String.fromCharCode(key.length, value.length) + key + value;
        if (frame.callers.push(resolve) === 1) setImmediate(flush);
      }),
    close: () => socket.terminate(),
  };
}
