// Hosts in network namespaces of their own, joined by a switch with slow links. It needs root, `ip` and `tc`.
import { execFileSync } from "node:child_process";

const SWITCH = `viewstamp-bench-${process.pid}`;

function run(command: string): void {
  const [program, ...args] = command.split(" ");
  execFileSync(program!, args);
}

function addNamespace(name: string): void {
  run(`ip netns add ${name}`);
  process.on("exit", () => run(`ip netns delete ${name}`));
}

/** Each host has one link, with this rate in each direction. `prefix` is the command that runs a program on it. */
export function slowHosts(count: number, mbits: number): { address: string; prefix: string[] }[] {
  addNamespace(SWITCH);
  run(`ip -n ${SWITCH} link add br0 up type bridge`);
  const limit = `root tbf rate ${mbits}mbit burst 32kb latency 50ms`;
  return Array.from({ length: count }, (_, n) => {
    const [host, address] = [`${SWITCH}-${n}`, `10.78.0.${n + 1}`];
    addNamespace(host);
    run(`ip -n ${SWITCH} link add port${n} master br0 up type veth peer name eth0 netns ${host}`);
    run(`ip -n ${host} addr add ${address}/24 dev eth0`);
    for (const device of ["eth0", "lo"]) run(`ip -n ${host} link set ${device} up`);
    run(`tc -n ${SWITCH} qdisc add dev port${n} ${limit}`);
    run(`tc -n ${host} qdisc add dev eth0 ${limit}`);
    return { address, prefix: ["ip", "netns", "exec", host] };
  });
}
