// How fast are Docker's `ports:` and outbound traffic when Weft is the gateway, compared with a bridge of the same Docker?
//
//   outside: iperf3, nginx, wrk ══ veth ══ host ─┬─ a container on Docker's bridge
//                                                ├─ one on `driver: weft`, which is a bridge on a single host
//                                                ├─ one with NET_ADMIN and `weft.gateway=true`, which has a TAP and no fast path
//                                                └─ one on `driver: weft` after `weft cluster init`, which is an encrypted overlay
//
// Each subject is a load, which the four take in turns of a second, in random order. Requests and new connections come one at a time, so
// their rate is the inverse of their latency.
import { inNamespace } from "../scripts/lab/netns.ts";
import { run } from "../scripts/steps.mjs";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../test/support/oracle/machine.ts";
import { DockerHost, IMAGE, IN_IMAGE, NGINX } from "./docker-host.ts";
import { median, shuffled } from "./statistics.ts";
import { throughput } from "./tcp.ts";
import { requestRate } from "./wrk.ts";

export const metrics = {
  docker: { title: "Docker's bridge", unit: "Gbit/s, or per second", digits: 1 },
  bridge: { title: "Weft's bridge / Docker's", unit: "ratio", digits: 2 },
  overlay: { title: "a manager's encrypted overlay / Docker's bridge", unit: "ratio", digits: 2 },
  netAdmin: { title: "a TAP on Weft's bridge / Docker's bridge", unit: "ratio", digits: 2 },
};

export type Kind = keyof typeof metrics;

export interface Container {
  options: string[];
  namespace: string;
  httpPort: number;
  iperfPort: number;
}

/** The options of `docker run`. */
const KINDS: Record<Kind, string[]> = {
  docker: ["--network", "on-docker"],
  bridge: ["--network", "on-bridge"],
  overlay: ["--network", "on-overlay"],
  netAdmin: ["--network", "on-gateway", "--cap-add", "NET_ADMIN"],
};
const STARTS = 3;
const CLOSE = ["-H", "Connection: close"];

const host = new DockerHost("weft-bench-gateway");
const outside = () => host.lab.namespacePath("a-out");
const containers = new Map<Kind, Container>();

/** Returns Gbit/s. */
async function gbps(client: string, server: string, address: string, port: number) {
  return (await throughput({ key: "", title: "iperf3", client, server, address, daemons: [] }, 1, 1, ["-p", String(port)])).gbps;
}

/**
 * Returns requests per second.
 * @param options of wrk
 */
async function requests(client: string, target: string, options: string[] = []) {
  const output = await run(inNamespace(client, [...IN_IMAGE, "wrk", "-t1", "-c1", "-d1s", ...options, `http://${target}/`]));
  return requestRate(output, target);
}

/** Returns starts per second. */
async function starts({ options }: Container) {
  const seconds = [];
  for (let n = 0; n < STARTS; n++) {
    const startedMs = performance.now();
    const id = await host.docker("run", "--detach", "--publish", "9000:80", ...options, IMAGE, ...NGINX);
    seconds.push((performance.now() - startedMs) / 1000);
    await host.docker("rm", "--force", id);
  }
  return 1 / median(seconds);
}

const LOADS: Record<string, (container: Container) => Promise<number>> = {
  "throughput, inbound": ({ namespace, iperfPort }) => gbps(outside(), namespace, HOST_ADDRESS, iperfPort),
  "throughput, outbound": ({ namespace }) => gbps(namespace, outside(), OUTSIDE_ADDRESS, 5201),
  "requests, inbound": ({ httpPort }) => requests(outside(), `${HOST_ADDRESS}:${httpPort}`),
  "requests, outbound": ({ namespace }) => requests(namespace, `${OUTSIDE_ADDRESS}:80`),
  "new connections, inbound": ({ httpPort }) => requests(outside(), `${HOST_ADDRESS}:${httpPort}`, CLOSE),
  "new connections, outbound": ({ namespace }) => requests(namespace, `${OUTSIDE_ADDRESS}:80`, CLOSE),
  "docker run -p": starts,
};

export const subjects = Object.keys(LOADS);

async function prepare() {
  host.machine.serveOutside([...IN_IMAGE, ...NGINX], "nginx");
  await host.docker("network", "create", "on-docker");
  await host.docker("network", "create", "--driver", "weft", "on-bridge");
  await host.docker("network", "create", "--driver", "weft", "--opt", "weft.gateway=true", "on-gateway");
  await host.weft("cluster", "init", "--advertise-address", HOST_ADDRESS);
  await host.docker("network", "create", "--driver", "weft", "on-overlay");
  for (const [at, [kind, options]] of Object.entries(KINDS).entries()) {
    const [httpPort, iperfPort] = [8000 + at, 5000 + at];
    const id = await host.docker("run", "--detach", "-p", `${httpPort}:80`, "-p", `${iperfPort}:5201`, ...options, IMAGE, ...NGINX);
    const namespace = `/proc/${host.machine.init}/root/proc/${await host.docker("inspect", "--format", "{{.State.Pid}}", id)}/ns/net`;
    containers.set(kind as Kind, { options, namespace, httpPort, iperfPort });
  }
}

let measured = 0;

export async function measure(subject: string, { rounds }: { rounds: number }): Promise<Record<keyof typeof metrics, number>> {
  if (measured === 0) await host.start();
  let isOver = true;
  try {
    if (measured === 0) await prepare();
    const load = LOADS[subject]!;
    const rates = { docker: 0, bridge: 0, overlay: 0, netAdmin: 0 };
    for (const [kind, container] of shuffled(containers)) rates[kind] = await load(container);
    isOver = ++measured === rounds * subjects.length;
    const { docker, bridge, overlay, netAdmin } = rates;
    return { docker, bridge: bridge / docker, overlay: overlay / docker, netAdmin: netAdmin / docker };
  } finally {
    if (isOver) await host.lab.tearDown();
  }
}
