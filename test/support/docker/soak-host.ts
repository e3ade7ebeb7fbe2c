// The host of the soak test: two Compose projects, what can happen to them and to the daemon, and what must hold after each event.

import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { WAKE_TIMEOUT_MS } from "../../../src/records/service-texts.ts";
import { eventually } from "../daemon.ts";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../oracle/machine.ts";
import type { Random } from "../random.ts";
import { warningsOn } from "../status.ts";
import { ComposeProject } from "./compose-project.ts";
import type { DockerHost } from "./docker-hosts.ts";
import { crash } from "./docker-outage.ts";

/** Docker needs almost a minute to give up on a container while Weft is down. */
export const CALM = { timeout: 120_000, interval: 250 };

const service = (labels: string, more = ""): string => `{ image: server, restart: unless-stopped, labels: { ${labels} }${more} }`;
const FILES = {
  // db may sleep but never does, so the daemon watches its connections all the time.
  shop: `
services:
  web: ${service("weft.domain: shop.internal, weft.health: 'http:80/hostname'")}
  db: ${service("weft.sleep: 24h", ", ports: ['8081:80']")}
networks: { default: { driver: weft } }
`,
  wiki: `
services:
  web: ${service("weft.publish: '8080:80'")}
  nap: ${service(`weft.sleep: 2s, weft.wake-by: ${OUTSIDE_ADDRESS}, weft.publish: '8082:80'`)}
  doze: ${service(`weft.sleep: '2s,pause', weft.wake-by: ${OUTSIDE_ADDRESS}, weft.publish: '8083:80'`)}
networks: { default: { driver: weft, enable_ipv6: true, ipam: { config: [{ subnet: 10.92.0.0/24 }, { subnet: "fd92::/64" }] } } }
`,
} as const;
type Name = keyof typeof FILES;
const NAMES = Object.keys(FILES) as Name[];

export type Event = (host: SoakHost, random: Random) => Promise<unknown>;

export const CHURN: Readonly<Record<string, Event>> = {
  async "down and up"(host, random) {
    const name = random.pick(NAMES);
    await host.down(name);
    await host.up(name, 1 + random.below(3));
  },
  recreate: (host, random) => host.up(random.pick(NAMES), 1 + random.below(3), "--force-recreate"),
  scale: (host, random) => host.up(random.pick(NAMES), 1 + random.below(3), "--no-deps", "web"),
  restart: async (host, random) => host.docker.command("restart", random.pick(await host.members(random.pick(NAMES), "web"))),
  crash: (host, random) => host.crash(random),
  wake: (host) => host.wake(),
  look: ({ docker }) =>
    Promise.all([["connections"], ["events", "--since", "1m", "--until", "0s"], ["stats"]].map((argv) => docker.weft(...argv))),
};

/** A container crashes during each outage, so Docker needs the plugin while it is away. */
export const OUTAGES: Readonly<Record<string, Event>> = {
  async kill(host, random) {
    await host.endDaemon("SIGKILL");
    await host.crash(random, () => host.startDaemon());
  },
  async stop(host, random) {
    await host.endDaemon("SIGTERM");
    await host.crash(random, () => host.startDaemon());
  },
  async hang(host, random) {
    host.docker.signalWeft("SIGSTOP");
    await host.crash(random, async () => {
      await host.docker.machine.outside(["curl", "-s", "-m", String(1 + random.below(5)), "--noproxy", "*", `${HOST_ADDRESS}:8082`]);
      host.docker.signalWeft("SIGCONT");
    });
  },
  async replace(host) {
    const old = host.docker.signalWeft(0);
    await host.startDaemon("--replace");
    await hasEnded(old);
    await host.docker.weft("status", "--wait", "60s");
  },
};

function isRunning(pid: number): boolean {
  try {
    return !/^State:\s+Z/m.test(readFileSync(`/proc/${pid}/status`, "utf8"));
  } catch {
    return false;
  }
}

const hasEnded = (pid: number): Promise<unknown> => eventually("the daemon has ended", () => !isRunning(pid), CALM.timeout);

/** Each prints one line for each object. STATE is the state directory. */
const KERNEL_OBJECTS = {
  interfaces: "ip -o link",
  addresses: "ip -o address",
  "interfaces in the namespace of the veths": 'nsenter --net="$STATE/cables" ip -o link',
  routes: "ip -4 route show table all; ip -6 route show table all",
  "routing rules": "ip -4 rule; ip -6 rule",
  "lines of nftables": "nft list ruleset",
  namespaces: "grep nsfs /proc/self/mountinfo",
};

export class SoakHost {
  readonly docker: DockerHost;
  readonly #projects: Readonly<Record<Name, ComposeProject>>;
  readonly #replicas = { shop: 0, wiki: 0 };

  constructor(docker: DockerHost) {
    this.docker = docker;
    this.#projects = { shop: new ComposeProject(docker, "shop", FILES.shop), wiki: new ComposeProject(docker, "wiki", FILES.wiki) };
  }

  startDaemon(...options: string[]): Promise<void> {
    return this.docker.startWeft(...options);
  }

  async endDaemon(signal: NodeJS.Signals): Promise<void> {
    await hasEnded(this.docker.signalWeft(signal));
  }

  async up(name: Name, replicas: number, ...more: string[]): Promise<void> {
    await this.#projects[name].runWithin(CALM.timeout, "up", "-d", "--scale", `web=${replicas}`, ...more);
    this.#replicas[name] = replicas;
  }

  async down(name: Name): Promise<void> {
    await this.#projects[name].runWithin(CALM.timeout, "down");
  }

  /** The short ids of the service's running containers, which are also their host names. */
  async members(project: Name, name: string): Promise<string[]> {
    const filters = [`label=com.docker.compose.project=${project}`, `label=com.docker.compose.service=${name}`, "status=running"];
    return (await this.docker.command("ps", "-q", ...filters.flatMap((one) => ["--filter", one]))).split("\n").filter(Boolean);
  }

  /** Crashes a container, and waits until it runs again. */
  async crash(random: Random, meanwhile?: () => Promise<void>): Promise<void> {
    const container = random.pick(await this.members(random.pick(NAMES), "web"));
    const state = async (): Promise<string> =>
      (await this.docker.try("inspect", "--format", "{{.State.Status}} {{.State.StartedAt}}", container)).stdout;
    const before = await state();
    await crash(this.docker, container);
    await meanwhile?.();
    await eventually("the container runs again", () => state().then((now) => now !== before && now.startsWith("running")), CALM.timeout);
  }

  async #fromOutside(...argv: string[]): Promise<string> {
    const { stdout, stderr } = await this.docker.machine.outside(["curl", "-sSk", "-m", "10", "--noproxy", "*", ...argv]);
    return `${stdout}${stderr}`.trim();
  }

  async #asleep(): Promise<void> {
    await expect.poll(async () => [...(await this.members("wiki", "nap")), ...(await this.members("wiki", "doze"))], CALM).toEqual([]);
  }

  /** The first request has to succeed. Weft holds it until the container has started, which can take long on a busy machine. */
  async wake(): Promise<void> {
    await this.#asleep();
    const wait = ["-m", String(WAKE_TIMEOUT_MS / 1000)];
    for (const port of [8082, 8083]) expect(await this.#fromOutside(...wait, `${HOST_ADDRESS}:${port}/hostname`)).toMatch(/^[0-9a-f]{12}$/);
  }

  /** The right containers answer by domain, port and name, and the daemon finds nothing wrong. */
  async check(): Promise<void> {
    for (const name of NAMES) await expect.poll(() => this.members(name, "web"), CALM).toHaveLength(this.#replicas[name]);
    const [shop, db, wiki] = await Promise.all([this.members("shop", "web"), this.members("shop", "db"), this.members("wiki", "web")]);
    const inside = (from: string, name: string) => async (): Promise<string> =>
      (await this.docker.try("exec", from, "timeout", "5", "/bin/busybox", "wget", "-qO-", `http://${name}/hostname`)).stdout.trim();
    const visits: (readonly [what: string, visit: () => Promise<string>, wanted: readonly string[]])[] = [
      ["the domain", () => this.#fromOutside("--connect-to", `::${HOST_ADDRESS}:`, "https://shop.internal/hostname"), shop],
      ["Weft's port", () => this.#fromOutside(`${HOST_ADDRESS}:8080/hostname`), wiki],
      ["Docker's port", () => this.#fromOutside(`${HOST_ADDRESS}:8081/hostname`), db],
      ["a service's name", inside(db[0]!, "web"), shop],
      ...shop.map((from) => [`a neighbour of ${from}`, inside(from, "db"), db] as const),
    ];
    await Promise.all(visits.map(([message, visit, wanted]) => expect.poll(visit, { ...CALM, message }).toBeOneOf([...wanted])));
    expect(await this.docker.weft("audit")).toContain(" 0 repaired");
    await expect.poll(() => warningsOn(this.docker), CALM).toEqual([]);
  }

  /** Returns to the same state each time: one replica of each service, and all asleep that may be. */
  async reset(): Promise<void> {
    await Promise.all(NAMES.map((name) => this.up(name, 1)));
    await this.check();
    await this.#asleep();
  }

  /** The number of the host's kernel objects and of the daemon's descriptors, by their kinds. */
  async objects(): Promise<Record<string, number>> {
    const state = join(this.docker.disk, "weft");
    const script = Object.values(KERNEL_OBJECTS).map((command) => `found=$(${command}); echo "$found" | wc -l`);
    const { stdout } = await this.docker.machine.do(["env", `STATE=${state}`, "sh", "-c", script.join("\n")]);
    const counts = Object.fromEntries(Object.keys(KERNEL_OBJECTS).map((kind, at) => [kind, Number(stdout.split("\n")[at])]));
    const count = (kind: string): void => {
      counts[kind] = (counts[kind] ?? 0) + 1;
    };
    const processes = await this.docker.machine.do(["sh", "-c", "exec cat /proc/[0-9]*/comm"]);
    for (const name of processes.stdout.trim().split("\n")) count(`processes: ${name}`);
    const files = await this.docker.machine.do(["find", state, "/run/weft", "-printf", "%P\\n"]);
    for (const name of files.stdout.trim().split("\n")) count(`files: ${name.replace(/[0-9a-f]{12,}|\d+/g, "N")}`);
    const folder = `/proc/${this.docker.signalWeft(0)}/fd`;
    for (const fd of readdirSync(folder)) {
      const kind = `descriptors: ${targetOf(join(folder, fd))
        .replace(/:\[\d+\]$/, "")
        .replace(/^\/(?!dev\/).*/, "file")}`;
      count(kind);
    }
    return counts;
  }
}

function targetOf(link: string): string {
  try {
    return readlinkSync(link);
  } catch {
    return "closed meanwhile";
  }
}
