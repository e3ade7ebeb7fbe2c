// Three Docker hosts of the latest release run the project shop, whose database is a file of rows. Visitors and containers keep adding
// rows. Those that a list or the site's restriction must stop try too, so a single gap leaves a row that begins with "forbidden".
//
//   visitors ── a: a manager
//            ├─ b: a manager
//            ╰─ NAT ── c: a worker, which owns the database
// @needs release:latest partner:door:newest
import { join } from "node:path";
import { hashSync } from "bcryptjs";
import { eventually, WEFT } from "../daemon.ts";
import { ETCD } from "../etcd/etcd.ts";
import { type Background, Host, type Lab } from "../hosts.ts";
import { earlierWeft } from "../packages/earlier.ts";
import { unpackPartner } from "../packages/partners.ts";
import { LATEST_RELEASE } from "../packages/releases.ts";
import { BUSYBOX, ComposeProject } from "./compose-project.ts";
import { type DockerHost, dockerHosts } from "./docker-hosts.ts";

const RELEASED = earlierWeft(LATEST_RELEASE);
const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");

export const NAMES = ["a", "b", "c"] as const;
export type Name = (typeof NAMES)[number];
/** The hosts with a front door. */
export const MANAGERS = { a: "10.80.0.1", b: "10.80.0.2" } as const;
/** The visitors' addresses. The first is also the NAT's. */
const [OFFICE, OUTSIDER] = ["10.80.0.100", "10.80.0.200"];
/** As long as a visitor waits. It is long enough for a busy machine, and a shorter pause isn't a failure. */
const PATIENCE_S = 30;

/** CGI programs. Each answers with the row once the database has it. */
const ADD = {
  db: 'echo "$QUERY_STRING" >> /data/rows && printf "\\r\\n%s\\n" "$QUERY_STRING"',
  web: `printf "\\r\\n"; /bin/busybox wget -qO- "http://db/cgi-bin/add?$QUERY_STRING"`,
};

/** Adds rows through `web`, and tries to add them directly. */
const CLIENT = `for n in $(/bin/busybox seq 99999); do
  /bin/busybox timeout 1 /bin/busybox wget -qO- "http://db/cgi-bin/add?forbidden-$1" 2>/dev/null
  /bin/busybox timeout ${PATIENCE_S} /bin/busybox wget -qO- "http://web/cgi-bin/add?$1-$n" | /bin/busybox grep . || echo "failed: $1-$n"
  /bin/busybox sleep 1
done`;

/** The same through the door at the address $1: as the office, as an outsider, and without the password of shop.internal's other name. */
const VISITOR = `visit() { curl -skf -m ${PATIENCE_S} --noproxy '*' --connect-to "::$door:" "$@"; }
door=$1
for n in $(seq 99999); do
  visit --interface ${OUTSIDER} "https://shop.internal/cgi-bin/add?forbidden-outsider"
  visit "https://admin.internal/cgi-bin/add?forbidden-stranger"
  visit "https://shop.internal/cgi-bin/add?office-$door-$n" | grep . || echo "failed: office-$door-$n"
  visit --user ann:secret "https://admin.internal/cgi-bin/add?ann-$door-$n" | grep . || echo "failed: ann-$door-$n"
  sleep 1
done`;

function composeFile(): string {
  const password = `ann:${hashSync("secret", 4).replaceAll("$", "$$$$")}`;
  const container = (labels: object, more: object = {}) => ({ image: BUSYBOX, stop_signal: "SIGKILL", labels, ...more });
  const server = (name: string, labels: object, ...volumes: string[]) =>
    container(labels, { command: "/bin/busybox httpd -f -h /www", expose: [80], volumes: [`./${name}:/www:ro`, ...volumes] });
  const idle = { command: "/bin/busybox sleep 99999" };
  const services = {
    web: server("web", { "weft.domain": `shop.internal,from=${OFFICE} admin.internal,password=${password}`, "weft.egress": "db:80" }),
    db: server("db", { "weft.ingress": "web:80, job:80" }, "data:/data"),
    // Only its own list keeps the job from the database, and only the database's list keeps the guest from it.
    job: container({ "weft.egress": "web:80" }, idle),
    guest: container({}, idle),
  };
  const network = { driver: "weft", ipam: { driver: "weft" }, labels: { "weft-project-id": "production" } };
  return JSON.stringify({ services, volumes: { data: {} }, networks: { default: network } });
}

const outsideOf = ({ machine }: DockerHost): Host => new Host(machine.lab.namespacePath(`${machine.short}-out`));
const networkOf = ({ machine }: DockerHost): Host => new Host(machine.lab.namespacePath(machine.short));

export class UpgradedShop {
  readonly hosts: Readonly<Record<Name, DockerHost>>;
  readonly #lab: Lab;
  /** The visitors' namespace, which also has the LAN's bridge and the NAT. */
  readonly #router: Host;
  /** Each prints its acknowledged rows, and a line for each failure. */
  readonly #writers = new Map<string, Background>();

  private constructor(lab: Lab, [a, b, c]: readonly DockerHost[]) {
    this.hosts = { a: a!, b: b!, c: c! };
    this.#lab = lab;
    this.#router = outsideOf(c!);
  }

  /** `flags`: of `weft cluster init`. The lab removes everything. */
  static async start(lab: Lab, flags: readonly string[]): Promise<UpgradedShop> {
    const world = await dockerHosts(NAMES.length);
    lab.defer(() => world.end());
    const shop = new UpgradedShop(lab, world.hosts);
    await shop.#wire();
    await Promise.all(world.hosts.map(startHost));
    await shop.#join(flags);
    for (const name of ["c", "a", "b"] as const) await deploy(shop.hosts[name]);
    await shop.#awaitSite();
    shop.#startWriters();
    return shop;
  }

  async #wire(): Promise<void> {
    const router = this.#router;
    await router.ip(`link add br0 up type bridge forward_delay 0\naddress add ${OFFICE}/24 dev br0\naddress add ${OUTSIDER}/24 dev br0`);
    for (const name of ["a", "b"] as const) {
      const host = networkOf(this.hosts[name]);
      await this.#lab.wire([host, "lan", `${MANAGERS[name]}/24`], [router, `to-${name}`], 1500);
      await router.ip(`link set to-${name} master br0`);
      await host.ip(`link del uplink\nroute add default via ${OFFICE}`);
    }
    const nat = "table ip nat { chain out { type nat hook postrouting priority 100; ip saddr 192.0.2.0/24 masquerade; }; }";
    const unasked = 'table ip guard { chain through { type filter hook forward priority 0; oifname "eth0" ct state new drop; }; }';
    await router.must(["nft", "-f", "-"], { input: `${nat}\n${unasked}\n` });
    await router.must(["sysctl", "-w", "net.ipv4.ip_forward=1"]);
  }

  async #join(flags: readonly string[]): Promise<void> {
    const { a, b, c } = this.hosts;
    await a.weft("cluster", "init", ...flags);
    await b.weft("cluster", "join", "--token", await a.weft("cluster", "token", "manager", "-q"), MANAGERS.a);
    await c.weft("cluster", "join", "--token", await a.weft("cluster", "token", "worker", "--deploy", "-q"), MANAGERS.a);
  }

  /** No request may fail afterwards. Doors take turns, so six visits in a row reach each `web`. */
  async #awaitSite(): Promise<void> {
    for (const [name, address] of Object.entries(MANAGERS)) {
      let inRow = 0;
      const isOpen = async (): Promise<boolean> => {
        inRow = (await this.visit(address, "shop.internal", "first")) ? inRow + 1 : 0;
        return inRow === 6;
      };
      await eventually(`${name} has all members`, async () => (await this.#membersOn(name as Name)) === NAMES.length, 90_000);
      await eventually(`the door of ${name} opens`, isOpen, 90_000);
    }
  }

  async #membersOn(name: Name): Promise<number> {
    const { stdout } = await this.hosts[name].cli(["service", "ps", "shop/web"]);
    return stdout.match(/\bserving\b/g)?.length ?? 0;
  }

  #startWriters(): void {
    for (const [name, address] of Object.entries(MANAGERS)) {
      this.#writers.set(`visitors of ${name}`, this.#lab.background(this.#router, ["sh", "-c", VISITOR, "sh", address]));
    }
    for (const name of NAMES) {
      const { machine } = this.hosts[name];
      for (const service of ["job", "guest"]) {
        const argv = ["docker", "exec", `shop_${service}_1`, "/bin/sh", "-c", CLIENT, "sh", `${service}-${name}`];
        const inMachine = ["env", ...Object.entries(machine.environment).map((pair) => pair.join("=")), ...machine.inside(argv)];
        this.#writers.set(`${service} on ${name}`, this.#lab.background(this.#router, inMachine));
      }
    }
  }

  /** Reports whether the office can add this row through a door. */
  async visit(door: string, domain: string, row: string): Promise<boolean> {
    const curl = ["curl", "-skf", "-m", "10", "--noproxy", "*", "--connect-to", `::${door}:`, `https://${domain}/cgi-bin/add?${row}`];
    return (await this.#router.execute(curl)).stdout === `${row}\n`;
  }

  /** What each writer has printed so far. */
  written(): Map<string, string[]> {
    return new Map(Array.from(this.#writers, ([name, { stdout }]) => [name, stdout.split("\n").slice(0, -1)]));
  }

  /** The rows in a host's own copy of the database. */
  async rowsOn(name: Name): Promise<string[]> {
    const text = await this.hosts[name].command(
      "exec",
      "shop_db_1",
      "/bin/sh",
      "-c",
      "/bin/busybox touch /data/rows; /bin/busybox cat /data/rows",
    );
    return text.split("\n").filter(Boolean);
  }

  /** Returns the namespace and the address of a host's container `guest`. */
  async guestOn(name: Name): Promise<{ readonly inside: Host; readonly address: string }> {
    const host = this.hosts[name];
    const { SandboxKey, Networks } = JSON.parse(await host.command("inspect", "--format", "{{json .NetworkSettings}}", "shop_guest_1"));
    return { inside: new Host(`/proc/${host.machine.init}/root${SandboxKey}`), address: Networks.shop_default.IPAddress };
  }

  /** Replaces a host's daemon with this version's, as its package does. */
  async upgrade(name: Name): Promise<void> {
    const host = this.hosts[name];
    const pid = host.signalWeft(0);
    host.program = WEFT;
    await Promise.all([host.machine.lab.ended(pid), host.startWeft("--replace")]);
    await host.weft("status", "--wait", "50s");
  }
}

async function startHost(host: DockerHost): Promise<void> {
  host.program = RELEASED;
  host.machine.environment = { ...host.machine.environment, PATH: `/opt/bin:${host.machine.environment.PATH}` };
  await host.shell('install -D --target-directory /opt/bin "$@"', CADDY, ETCD);
  await host.startWeft();
  await host.startDocker();
}

async function deploy(host: DockerHost): Promise<void> {
  const project = new ComposeProject(host, "shop", composeFile());
  for (const [name, script] of Object.entries(ADD)) {
    const path = join(host.disk, "shop", name, "cgi-bin/add");
    await host.write(path, `#!/bin/sh\n${script}\n`);
    await host.shell('chmod +x "$1"', path);
  }
  await project.run("up", "-d");
}
