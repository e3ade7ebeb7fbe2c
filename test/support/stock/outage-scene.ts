// What containers notice while the daemon of their host is away. Two stock machines form a cluster and run a Compose project, and a client
// for each kind of traffic runs all the time (outage-probe.mjs). `during` reports what each has seen while something happened to host a.
//
//   router (visitors, DNS) ── a: manager, the project, a domain
//                          ╰─ b: worker, the other ends of both overlays
//
// The clients and servers run outside the machines, in the network namespaces of idle containers. So they are the same for every event.
import { createInterface } from "node:readline";
import { setTimeout as wait } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { eventually } from "../daemon.ts";
import { type Background, Host, type Lab } from "../hosts.ts";
import { INTERNET, StockLan } from "./stock-lan.ts";
import { StockMachine } from "./stock-machine.ts";

const PROBE = fileURLToPath(new URL("outage-probe.mjs", import.meta.url));
const IPV6_OF_A = "2001:db8::1";
const READY_MS = 90_000;
/** Longer than any client waits, except on established connections. */
const ANSWERED_MS = 1000;

const IDLE = "image: busybox, command: sleep 100000, stop_signal: SIGKILL";
const PROJECT = `services:
  client: { ${IDLE}, container_name: client }
  db: { ${IDLE}, container_name: db, ports: ["8081:80"] }
  web: { ${IDLE}, container_name: web-1, labels: { weft.domain: wiki.internal, weft.health: "http:80/", weft.publish: "8080:80 8007:7" } }
  gateway: { ${IDLE}, container_name: gateway, networks: [gateway], ports: ["8082:80", "8008:7", "8008:7/udp"] }
  neighbour: { ${IDLE}, container_name: neighbour, networks: [gateway] }
  silent: { ${IDLE}, container_name: silent }
  limited: { ${IDLE}, container_name: limited, networks: [limited] }
  plain: { ${IDLE}, container_name: plain-a, networks: [plain], labels: { weft.service: on-a } }
  secret: { ${IDLE}, container_name: secret-a, networks: [secret] }
networks:
  default: { driver: weft }
  gateway: { driver: weft, driver_opts: { weft.gateway: "true" }, enable_ipv6: true, ipam: { config: [{ subnet: "fd00:85::/64" }] } }
  limited: { driver: weft, driver_opts: { weft.egress: "${INTERNET}:7" } }
  plain: { external: true }
  secret: { external: true }
`;

/** The kinds of traffic. A client's label is one of them, a dot, and its way. "forbidden" is what an allowlist refuses. */
export type Traffic = "established" | "new" | "dns" | "dns-cluster" | "engine" | "forbidden";

export interface Noticed {
  readonly traffic: Traffic;
  readonly label: string;
  /** The longest time without a success. An undisturbed client has the time between two attempts. */
  readonly gapMs: number;
  /** When that time began, after the start of the event. */
  readonly gapFromMs: number;
  /** Whether each attempt is one datagram, so that timeouts are lost packets. */
  readonly isFlow: boolean;
  /** The number of attempts by their outcome: "ok", "timeout" or an error. */
  readonly outcomes: Readonly<Record<string, number>>;
}

interface Attempt {
  readonly startedMs: number;
  readonly endedMs: number;
  readonly outcome: string;
}

const now = (): number => Number(process.hrtime.bigint()) / 1e6;
const trafficOf = (label: string): Traffic => label.split(".")[0] as Traffic;

function noticed(label: string, attempts: readonly Attempt[], fromMs: number, untilMs: number): Noticed {
  const successes = attempts.filter(({ outcome }) => outcome === "ok").map(({ endedMs }) => endedMs);
  const before = successes.findLast((ms) => ms <= fromMs) ?? Math.max(fromMs, attempts[0]?.startedMs ?? 0);
  const times = [before, ...successes.filter((ms) => ms > fromMs && ms < untilMs), untilMs];
  const gaps = times.slice(1).map((ms, at) => ms - times[at]!);
  const gapMs = Math.max(...gaps);
  const outcomes: Record<string, number> = {};
  for (const { startedMs, outcome } of attempts)
    if (startedMs >= fromMs && startedMs < untilMs) outcomes[outcome] = (outcomes[outcome] ?? 0) + 1;
  const gapFromMs = times[gaps.indexOf(gapMs)]! - fromMs;
  return { traffic: trafficOf(label), label, gapMs, gapFromMs, isFlow: label.endsWith("-udp"), outcomes };
}

async function server(lan: StockLan, name: string): Promise<StockMachine> {
  const machine = await StockMachine.boot(lan, name);
  await machine.installDocker();
  await machine.installWeft();
  return machine;
}

export class OutageScene {
  readonly a: StockMachine;
  readonly b: StockMachine;
  readonly #lan: StockLan;
  readonly #attempts = new Map<string, Attempt[]>();
  /** Runs in the container that has never sent anything. */
  #silent: Background | null = null;

  private constructor(lan: StockLan, a: StockMachine, b: StockMachine) {
    this.#lan = lan;
    this.a = a;
    this.b = b;
  }

  /** Resolves when all clients succeed. The lab removes everything. */
  static async start(lab: Lab): Promise<OutageScene> {
    const lan = await StockLan.start(lab);
    const [a, b] = await Promise.all([server(lan, "a"), server(lan, "b")]);
    await lan.point("example.com", INTERNET);
    await lan.router.ip("address add 2001:db8::fe/64 dev switch nodad");
    await a.system.network.ip(`address add ${IPV6_OF_A}/64 dev eth0 nodad`);
    await b.must(/weft cluster join .*/.exec(await a.must("weft cluster init"))![0]);
    await a.must("weft network create -d overlay --opt encrypted=false --ingress --ipv6 ingress");
    await a.must("weft network create -d overlay --opt encrypted=false --docker plain && weft network create -d overlay --docker secret");
    await a.must("weft service create --network plain -p 8090:80 on-a && weft service create --network plain -p 8091:80 on-b");
    for (const host of [a, b])
      await eventually("Docker has the overlays", async () => (await host.type("docker network inspect plain secret")).code === 0);
    await a.write("outage/compose.yaml", PROJECT);
    await Promise.all([
      a.must("cd outage && docker compose up -d"),
      b.must(`docker run -d --name plain-b --network plain -l weft.service=on-b busybox sleep 100000 &&
        docker run -d --name secret-b --network secret busybox sleep 100000`),
    ]);
    const scene = new OutageScene(lan, a, b);
    await scene.#startClients();
    return scene;
  }

  async #probe(host: Host): Promise<Background> {
    const probe = this.#lan.lab.background(host, [process.execPath, PROBE], { NODE_EXTRA_CA_CERTS: "" });
    await probe.until(/^ready\n/);
    createInterface({ input: probe.child.stdout! }).on("line", (line) => {
      const [label = "", startedMs, endedMs, outcome = ""] = line.split(" ");
      this.#attempts.get(label)?.push({ startedMs: Number(startedMs), endedMs: Number(endedMs), outcome });
    });
    return probe;
  }

  async #probeIn(machine: StockMachine, container: string): Promise<Background> {
    const path = await machine.system.must("docker", "inspect", "--format", "{{.NetworkSettings.SandboxKey}}", container);
    return await this.#probe(new Host(machine.system.network.path.replace("/ns/net", `/root${path.replace(/^\/var/, "")}`)));
  }

  /** Each client is a line for outage-probe.mjs. */
  #start(probe: Background, ...clients: readonly string[]): void {
    for (const client of clients) this.#attempts.set(client.split(" ")[0]!, []);
    probe.child.stdin!.write(`${clients.join("\n")}\n`);
  }

  #address(machine: StockMachine, container: string, field = "IPAddress"): Promise<string> {
    return machine.system.must("docker", "inspect", "--format", `{{range .NetworkSettings.Networks}}{{.${field}}}{{end}}`, container);
  }

  async #startClients(): Promise<void> {
    const { a, b } = this;
    const [router, client, gateway, limited, plainA, secretA, plainB, secretB] = await Promise.all([
      this.#probe(this.#lan.router),
      this.#probeIn(a, "client"),
      this.#probeIn(a, "gateway"),
      this.#probeIn(a, "limited"),
      this.#probeIn(a, "plain-a"),
      this.#probeIn(a, "secret-a"),
      this.#probeIn(b, "plain-b"),
      this.#probeIn(b, "secret-b"),
      ...["db", "web-1", "neighbour"].map((name) => this.#probeIn(a, name)),
    ]);
    const [db, neighbour6, inPlainA, inSecretA, inPlainB, inSecretB] = await Promise.all([
      this.#address(a, "db"),
      this.#address(a, "neighbour", "GlobalIPv6Address"),
      this.#address(a, "plain-a"),
      this.#address(a, "secret-a"),
      this.#address(b, "plain-b"),
      this.#address(b, "secret-b"),
    ]);
    this.#start(
      router,
      `new.docker-port new ${a.address} 8081`,
      `new.gateway-port new ${a.address} 8082`,
      `new.gateway-port-ipv6 new ${IPV6_OF_A} 8082`,
      `engine.publish new ${a.address} 8080`,
      `engine.mesh-through-a new ${a.address} 8091`,
      `engine.mesh-to-a new ${b.address} 8090`,
      `engine.domain https ${a.address} 443`,
    );
    this.#start(
      client,
      `new.neighbour new ${db} 80`,
      `new.outbound new ${INTERNET} 80`,
      "dns.neighbour dns db",
      "dns.outside dns example.com",
      "dns-cluster.service dns outage-web",
    );
    this.#start(gateway, `new.neighbour-ipv6 new ${neighbour6} 80`, `new.gateway-outbound new ${INTERNET} 80`);
    this.#start(limited, `forbidden.outbound new ${INTERNET} 80`);
    this.#start(plainA, `new.to-other-host new ${inPlainB} 80`, "dns-cluster.other-host dns plain-b");
    this.#start(plainB, `new.from-other-host new ${inPlainA} 80`, "dns-cluster.from-other-host dns on-a");
    this.#start(secretA, `engine.encrypted new ${inSecretB} 80`);
    this.#start(secretB, `engine.encrypted-inbound new ${inSecretA} 80`);
    await this.#allSucceed();

    const vip = /Address: (\S+)\s*$/.exec(await a.must("docker exec client nslookup -type=a outage-web."))![1];
    const established = (name: string, address: string, port = 7, traffic: Traffic = "established"): string[] => [
      `${traffic}.${name}-tcp long ${address} ${port}`,
      `${traffic}.${name}-udp flow ${address} ${port}`,
    ];
    this.#start(router, ...established("gateway-port", a.address, 8008), `established.publish-tcp long ${a.address} 8007`);
    this.#start(client, ...established("neighbour", db), `established.service-tcp long ${vip} 7`, `engine.service new ${vip} 80`);
    this.#start(gateway, ...established("neighbour-ipv6", neighbour6));
    this.#start(limited, `established.allowlist-tcp long ${INTERNET} 7`);
    this.#start(plainA, ...established("other-host", inPlainB));
    this.#start(secretA, ...established("encrypted", inSecretB, 7, "engine"));
    await this.#allSucceed();
  }

  /** Waits until each client has succeeded in an attempt that it started from now on. */
  async #allSucceed(): Promise<void> {
    const sinceMs = now();
    const failing = (): string[] =>
      [...this.#attempts].flatMap(([label, attempts]) => {
        const last = attempts.findLast(({ outcome }) => outcome === "ok");
        return trafficOf(label) === "forbidden" || (last?.startedMs ?? 0) > sinceMs ? [] : `${label} (${attempts.at(-1)?.outcome})`;
      });
    await eventually("all clients succeed", () => failing().length === 0, READY_MS).catch(() => {
      throw new Error(`these clients don't succeed within ${READY_MS / 1000} s: ${failing().join(", ")}`);
    });
  }

  /**
   * Runs `event`, and returns what the clients have noticed until `afterMs` after all of them succeed again. `event` calls its argument
   * when the daemon is away: a new container then sends its first packet.
   */
  async during(event: (isAway: () => void) => Promise<unknown>, afterMs = 0): Promise<Noticed[]> {
    await this.#silent?.end();
    this.#attempts.delete("new.first-packet");
    await this.a.system.must("docker", "restart", "silent");
    const [silent, db] = await Promise.all([this.#probeIn(this.a, "silent"), this.#address(this.a, "db")]);
    this.#silent = silent;
    await this.#allSucceed();
    const fromMs = now();
    await event(() => this.#start(silent, `new.first-packet new ${db} 80`));
    await this.#allSucceed();
    await wait(afterMs);
    const untilMs = now();
    await wait(ANSWERED_MS);
    return [...this.#attempts].map(([label, attempts]) => noticed(label, attempts, fromMs, untilMs));
  }
}
