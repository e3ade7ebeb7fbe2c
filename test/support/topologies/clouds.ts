// An internet with private networks around it, and a daemon on each host:
//
//   aws-1, aws-2 ─── VPC ──┐               ┌── router ─── home      forwards some ports
//                          ├── internet ───┼── router ─── laptop    forwards none
//   gcp-1, gcp-2 ─── VPC ──┘               └── hetzner              has its public address on its interface
//
// Both VPCs have the same subnet, and so have both routers. A VM's public address is translated 1:1, behind a stateful security group
// that only applies to traffic through that address. Packets for private addresses never reach the internet. Tests make only the hosts
// that they need.
//
// Each daemon has an /etc/hosts of its own and asks no name server, so names can lead elsewhere on each host and change at any time.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Daemon, type DaemonOptions } from "../daemon.ts";
import { type Host, type Lab, must } from "../hosts.ts";
import { LinkCapture } from "../traffic/link-capture.ts";
import { forgetConnections } from "./nat-hosts.ts";

export type Port = `${"tcp" | "udp"}/${number}`;

/** What docs/clusters.md asks to open between private networks. */
export const CLUSTER_PORTS: readonly Port[] = ["tcp/7946", "udp/7946", "udp/4500"];
export const ETCD_PORTS: readonly Port[] = ["tcp/7947", "tcp/7948"];

/** Which public ports lead to a host: the same port as inside, or [outside, inside]. */
export type Opening = Port | readonly [Port, number];

export interface MachineOptions extends DaemonOptions {
  /** Its own public address, translated 1:1. Absent: it shares the router's. */
  readonly public?: string;
  /** The inbound rules of its security group, or what the router forwards. Default: CLUSTER_PORTS with `public`, otherwise none. */
  readonly open?: readonly Opening[];
}

/** A host with its daemon. */
export interface Machine {
  readonly name: string;
  readonly host: Host;
  readonly daemon: Daemon;
  /** The address on its interface, eth0. */
  readonly address: string;
}

interface Tenant {
  readonly address: string;
  public: string | undefined;
  open: readonly Opening[];
  closedOutbound: readonly Port[];
}

const PRIVATE = "{ 10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16 }";
const FORWARD = "echo 1 > /proc/sys/net/ipv4/ip_forward";
/** With br_netfilter, the router's rules would also see what hosts of its own network send each other. */
const ONLY_ROUTED = "f=/proc/sys/net/bridge/bridge-nf-call-iptables; [ ! -e $f ] || echo 0 > $f";
/** Replaces files in /etc for the daemon alone. Its mounts in the state directory, which is shared, stay visible to the test. */
const WITH_OWN_NAMES = `set -e
for file in /etc/hosts /etc/nsswitch.conf; do
  mount --make-slave "$(findmnt --noheadings --first-only --output TARGET --target $file)"
  mount --bind "$0/\${file##*/}" $file
done
exec "$@"`;

const matching = (port: Port): string => port.replace("/", " dport ");

/** A VPC, or the LAN behind a router. */
export class Site {
  readonly router: Host;
  readonly #clouds: Clouds;
  readonly #name: string;
  readonly #subnet: string;
  readonly #hasHairpin: boolean;
  /** Where the internet sends packets for the site's public addresses. */
  readonly #uplink: string;
  readonly #tenants = new Map<string, Tenant>();
  #public: string;
  #isCut = false;

  constructor(clouds: Clouds, router: Host, name: string, uplink: string, options: SiteOptions) {
    this.#clouds = clouds;
    this.router = router;
    this.#name = name;
    this.#uplink = uplink;
    this.#subnet = options.subnet;
    this.#public = options.public;
    this.#hasHairpin = options.hasHairpin ?? false;
  }

  /** Adds a host whose private address ends with `number`, and starts its daemon. */
  async machine(name: string, number: number, options: MachineOptions = {}): Promise<Machine> {
    const { lab } = this.#clouds;
    const address = `${this.#subnet}.${number}`;
    const open = options.open ?? (options.public === undefined ? [] : CLUSTER_PORTS);
    this.#tenants.set(name, { address, public: options.public, open, closedOutbound: [] });
    const host = await lab.host(name);
    await lab.wire([host, "eth0", `${address}/24`], [this.router, `port${number}`]);
    await this.router.ip(`link set port${number} master in0`);
    await host.ip(`route add default via ${this.#subnet}.1`);
    await this.#apply();
    return await this.#clouds.start(name, host, address, options);
  }

  /** The address at which the internet sees the host. */
  publicOf({ name }: Machine): string {
    return this.#tenants.get(name)!.public ?? this.#public;
  }

  /** Replaces the host's inbound rules or forwarded ports. */
  open(machine: Machine, open: readonly Opening[]): Promise<void> {
    return this.#change(machine, { open });
  }

  /** Replaces the ports on the internet to which the host may open no connection. */
  closeOutbound(machine: Machine, closedOutbound: readonly Port[]): Promise<void> {
    return this.#change(machine, { closedOutbound });
  }

  /** Gives the host another public address, or its router if it has none of its own. The old address leads nowhere. */
  async renumber(machine: Machine, address: string): Promise<void> {
    await this.#clouds.internet.ip(`route del ${this.publicOf(machine)}`);
    const hasOwn = this.#tenants.get(machine.name)!.public !== undefined;
    if (!hasOwn) this.#public = address;
    await this.#change(machine, hasOwn ? { public: address } : {});
  }

  /** Cuts the site off from the internet, or connects it again. Its hosts still reach each other. */
  async cut(isCut = true): Promise<void> {
    this.#isCut = isCut;
    await this.#apply();
  }

  /** Captures what the site's hosts send to each other and to the router. */
  capture(filter = ""): Promise<LinkCapture> {
    return LinkCapture.start(this.#clouds.lab, this.router, "in0", filter);
  }

  /** The change also applies to open connections, because the router forgets them. */
  async #change({ name }: Machine, change: Partial<Tenant>): Promise<void> {
    Object.assign(this.#tenants.get(name)!, change);
    await this.#apply();
    await forgetConnections(this.router);
  }

  #applied: Promise<unknown> = Promise.resolve();

  /** One at a time, so that the newest rules are the last. */
  async #apply(): Promise<void> {
    this.#applied = this.#applied.then(async () => {
      const addresses = [this.#public, ...[...this.#tenants.values()].flatMap((tenant) => tenant.public ?? [])];
      await this.router.must(["nft", "-f", "-"], { input: this.#rules(addresses) });
      await this.#clouds.internet.ip(addresses.map((address) => `route replace ${address} via ${this.#uplink}`).join("\n"));
    });
    await this.#applied;
  }

  #rules(publicAddresses: readonly string[]): string {
    const tenants = [...this.#tenants.values()];
    const from = this.#hasHairpin ? "" : 'iifname "out0"';
    const inward = tenants.flatMap((tenant) =>
      tenant.open.map((opening) => {
        const [port, inside] = typeof opening === "string" ? [opening, opening.slice(4)] : opening;
        return `${from} ip daddr ${tenant.public ?? this.#public} ${matching(port)} dnat to ${tenant.address}:${inside}`;
      }),
    );
    const outward = tenants.map((tenant) => `ip saddr ${tenant.address} snat to ${tenant.public ?? this.#public}`);
    const closed = tenants.flatMap(({ address, closedOutbound }) =>
      closedOutbound.map((port) => `ip saddr ${address} ${matching(port)} drop`),
    );
    return `
      table ip ${this.#name}
      delete table ip ${this.#name}
      table ip ${this.#name} {
        chain inward { type nat hook prerouting priority -100; ${inward.join("\n")}
        }
        chain outward { type nat hook postrouting priority 100; ${outward.join("\n")}
        }
        chain guard {
          type filter hook forward priority 0
          ${this.#isCut ? 'iifname "out0" drop; oifname "out0" drop' : ""}
          ct state established,related accept
          ct state invalid drop
          ${closed.join("\n")}
          ct status dnat accept
          iifname "out0" drop
          ip daddr ${PRIVATE} drop
          ip daddr { ${publicAddresses.join(", ")} } drop
        }
      }`;
  }
}

export interface SiteOptions {
  /** The first three bytes of a /24. The router has the first address. */
  readonly subnet: string;
  /** The public address of the hosts that have none of their own. */
  readonly public: string;
  /** Whether hosts reach the site's public addresses from inside. */
  readonly hasHairpin?: boolean;
}

export const SITES = {
  aws: { subnet: "172.31.0", public: "198.51.100.1", hasHairpin: true },
  gcp: { subnet: "172.31.0", public: "198.51.100.129" },
  azure: { subnet: "172.31.0", public: "198.51.100.193" },
  home: { subnet: "192.168.1", public: "203.0.113.20" },
  cafe: { subnet: "192.168.1", public: "203.0.113.30" },
} as const satisfies Readonly<Record<string, SiteOptions>>;

export class Clouds {
  readonly lab: Lab;
  readonly internet: Host;
  readonly #folder: string;
  readonly #sites = new Map<string, Promise<Site>>();
  /** By the name of the host that sees them; "" stands for all hosts. */
  readonly #names = new Map<string, Map<string, string>>([["", new Map()]]);
  #links = 0;

  private constructor(lab: Lab, internet: Host) {
    this.lab = lab;
    this.internet = internet;
    this.#folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-names-`));
    lab.defer(() => rmSync(this.#folder, { recursive: true }));
  }

  static async create(lab: Lab): Promise<Clouds> {
    const internet = await lab.host("internet");
    await internet.must(["sh", "-c", `${FORWARD}; ip route add blackhole default`]);
    return new Clouds(lab, internet);
  }

  /** Returns the site, which the first call creates. */
  site(name: keyof typeof SITES): Promise<Site> {
    const site = this.#sites.get(name) ?? this.#createSite(name, SITES[name]);
    this.#sites.set(name, site);
    return site;
  }

  /** Adds a host to a site: see `Site.machine`. */
  async machine(site: keyof typeof SITES, name: string, number: number, options: MachineOptions = {}): Promise<Machine> {
    return await (await this.site(site)).machine(name, number, options);
  }

  /** Adds a host that has its public address on its interface, and no firewall. */
  async server(name: string, address: string, options: DaemonOptions = {}): Promise<Machine> {
    return await this.start(name, await this.visitor(name, address), address, options);
  }

  /** The same without a daemon. */
  async visitor(name: string, address: string): Promise<Host> {
    const host = await this.lab.host(name);
    const { link, gateway } = this.#nextLink();
    await this.lab.wire([host, "eth0", `${address}/32`], [this.internet, link, `${gateway}/32`]);
    await host.ip(`route add default via ${gateway} dev eth0 onlink`);
    await this.internet.ip(`route add ${address} dev ${link}`);
    return host;
  }

  /** Starts a daemon that sees this world's DNS names. */
  async start(name: string, host: Host, address: string, options: DaemonOptions): Promise<Machine> {
    const folder = join(this.#folder, name);
    await must(["mkdir", folder]);
    writeFileSync(join(folder, "nsswitch.conf"), "passwd: files\ngroup: files\nhosts: files\nprotocols: files\nservices: files\n");
    this.#names.set(name, new Map());
    this.#writeNames();
    const by = ["unshare", "--mount", "--propagation", "unchanged", "sh", "-c", WITH_OWN_NAMES, folder, ...(options.by ?? [])];
    // Assigned, not copied: a test changes `weft` in its options to upgrade the host.
    const daemon = new Daemon(this.lab, host, Object.assign(Object.create(options), { nodeName: name, by }));
    await must(["mount", "--bind", "--make-shared", daemon.stateDir, daemon.stateDir]);
    await daemon.start();
    return { name, host, daemon, address };
  }

  /** Lets a DNS name lead to the address, for all hosts or only for `seenBy`, where it takes precedence. */
  name(name: string, address: string, seenBy?: Machine): void {
    this.#names.get(seenBy?.name ?? "")!.set(name, address);
    this.#writeNames();
  }

  /** Captures each packet that crosses the internet once. */
  capture(): Promise<LinkCapture> {
    return LinkCapture.start(this.lab, this.internet, "any", "inbound and ip");
  }

  #writeNames(): void {
    for (const [host, own] of this.#names) {
      const lines = [...new Map([...this.#names.get("")!, ...own])].map(([name, address]) => `${address} ${name}\n`);
      if (host !== "") writeFileSync(join(this.#folder, host, "hosts"), `127.0.0.1 localhost\n${lines.join("")}`);
    }
  }

  #nextLink(): { link: string; gateway: string; uplink: string } {
    const index = ++this.#links;
    return { link: `link${index}`, gateway: `198.18.${index}.1`, uplink: `198.18.${index}.2` };
  }

  async #createSite(name: string, options: SiteOptions): Promise<Site> {
    const router = await this.lab.host(`${name}-router`);
    const { link, gateway, uplink } = this.#nextLink();
    await this.lab.wire([router, "out0", `${uplink}/30`], [this.internet, link, `${gateway}/30`]);
    // Without an address of its own, a bridge takes the lowest of its ports, and changes it when hosts are added.
    await router.ip(`link add in0 address 02:00:00:00:00:01 type bridge forward_delay 0
      address add ${options.subnet}.1/24 dev in0
      link set in0 up
      route add default via ${gateway}`);
    await router.must(["sh", "-c", `${FORWARD}; ${ONLY_ROUTED}; echo 0 | tee /proc/sys/net/ipv4/conf/*/send_redirects`]);
    return new Site(this, router, name, uplink, options);
  }
}
