using Workerd = import "/workerd/workerd.capnp";

const config :Workerd.Config = (
  sockets = [(name = "http", address = "127.0.0.1:8787", http = (), service = "counter")],
  services = [
    (name = "counter", worker = (
      modules = [(name = "worker.js", esModule = embed "dist/worker.js")],
      compatibilityDate = "2026-12-01",
      bindings = [(name = "VIEWSTAMP_CLUSTER", fromEnvironment = "VIEWSTAMP_CLUSTER")],
    )),
    # By default a Worker can fetch only public addresses, and the nodes are on this machine.
    (name = "internet", network = (allow = ["127.0.0.1/32"])),
  ],
);
