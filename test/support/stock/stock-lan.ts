// The surroundings of stock machines (stock-machine.ts): the LAN 192.0.2.0/24, and its router, which leads nowhere. The router is also the
// internet: it has the visitors, the DNS server, and the ACME authority pebble.
// @needs partner:door:newest
import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { eventually } from "../daemon.ts";
import { type Background, type Host, type Lab, must } from "../hosts.ts";
import { unpackPartner } from "../packages/partners.ts";
import { rulesOf } from "../topologies/nat-kinds.ts";

export const ROUTER = "192.0.2.254";
/** Another address of the router, outside the LAN. */
export const INTERNET = "198.51.100.7";
export const ACME_DIRECTORY = `https://${ROUTER}:14000/dir`;

const VALIDITY_S = 90 * 86_400;
const HOME_ROUTER = "192.168.1.1";
const HOME_SERVER = "192.168.1.2";

/** How a machine is connected. */
export interface Uplink {
  /** In a /24. */
  readonly address: string;
  readonly gateway: string;
  /** Gives the machine eth0, at each boot. */
  readonly plug: (network: Host) => Promise<void>;
}

export class StockLan {
  readonly lab: Lab;
  readonly router: Host;
  /** For files that are removed with the lab. */
  readonly folder: string;
  #pebble: Background | undefined;
  #machines = 0;
  #ports = 0;

  private constructor(lab: Lab, router: Host) {
    this.lab = lab;
    this.router = router;
    this.folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-stock-`));
    lab.defer(() => rmSync(this.folder, { recursive: true }));
    mkdirSync(this.shared);
    chmodSync(this.shared, 0o1777);
  }

  /** The lab removes the LAN and its machines. */
  static async start(lab: Lab): Promise<StockLan> {
    const lan = new StockLan(lab, await lab.host("router"));
    await lan.router.ip(`link add switch address 02:00:00:00:00:fe type bridge
      link set switch up
      address add ${ROUTER}/24 dev switch
      address add ${INTERNET}/32 dev lo`);
    await lan.#startServers(join(await unpackPartner("door", "newest"), "bin"));
    return lan;
  }

  async #startServers(programs: string): Promise<void> {
    const [certificate, privateKey, settings] = [this.acmeCertificate, join(this.folder, "acme.key"), join(this.folder, "pebble.json")];
    await must([
      ...["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/O=acme"],
      ...["-addext", `subjectAltName=IP:${ROUTER}`, "-out", certificate, "-keyout", privateKey],
    ]);
    const pebble = {
      ...{ listenAddress: `${ROUTER}:14000`, managementListenAddress: `${ROUTER}:15000`, certificate, privateKey },
      ...{ httpPort: 80, tlsPort: 443, retryAfter: { authz: 1, order: 1 }, keyAlgorithm: "ecdsa" },
      profiles: { default: { description: "", validityPeriod: VALIDITY_S } },
    };
    writeFileSync(settings, JSON.stringify({ pebble }));
    const off = ["defaultIPv4", "defaultIPv6", "http01", "https01", "tlsalpn01", "doh"].map((flag) => `-${flag}=`);
    const dns = [join(programs, "pebble-challtestsrv"), ...off, `-dnsserver=${ROUTER}:53`, `-management=${ROUTER}:8055`];
    this.lab.background(this.router, dns);
    const acme = [join(programs, "pebble"), "-config", settings, "-dnsserver", `${ROUTER}:53`];
    this.#pebble = this.lab.background(this.router, acme, { PEBBLE_VA_NOSLEEP: "1", PEBBLE_WFE_NONCEREJECT: "0" });
    const answers = async (...argv: string[]): Promise<boolean> => (await this.router.execute(["curl", "-s", ...argv])).code === 0;
    await eventually("pebble answers", () => answers("-f", "--cacert", certificate, "-o", this.issuer, `https://${ROUTER}:15000/roots/0`));
    await eventually("the DNS server answers", () => answers(`http://${ROUTER}:8055/`));
  }

  /** The folder that is /share on all machines. */
  get shared(): string {
    return join(this.folder, "share");
  }

  /** The file with the certificate of ACME_DIRECTORY. */
  get acmeCertificate(): string {
    return join(this.folder, "acme.pem");
  }

  /** The file with the root of the certificates that pebble issues. */
  get issuer(): string {
    return join(this.folder, "issuer.pem");
  }

  /** What pebble has printed. */
  get acmeLog(): string {
    return `${this.#pebble!.stdout}${this.#pebble!.stderr}`;
  }

  /** How many certificates pebble was asked for. */
  get orders(): number {
    return this.acmeLog.split("Added order").length - 1;
  }

  /** Returns the uplink for another machine. The first gets 192.0.2.1. */
  reserve(): Uplink {
    const number = ++this.#machines;
    const mac = `02:00:00:00:00:${number.toString(16).padStart(2, "0")}`;
    let port: string | undefined;
    const plug = async (network: Host): Promise<void> => {
      // The kernel removes the namespace of the last boot some time later, and it answers ARP until then.
      if (port !== undefined) await this.router.execute(["ip", "link", "delete", port]);
      port = `port${++this.#ports}`;
      await this.router.ip(`link add ${port} type veth peer name eth0 address ${mac} netns ${network.path}
        link set ${port} master switch up`);
    };
    return { address: `192.0.2.${number}`, gateway: ROUTER, plug };
  }

  /** Returns the uplink for a machine behind a home router, which takes the LAN's next address, and forwards no port. */
  async reserveBehindNat(): Promise<Uplink> {
    const outside = this.reserve();
    const nat = await this.lab.host(`nat${this.#machines}`);
    await outside.plug(nat);
    await nat.ip(`link set eth0 name out0
      address add ${outside.address}/24 dev out0
      link set out0 up
      route add default via ${ROUTER}`);
    await nat.must(["sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward"]);
    await nat.must(["nft", "-f", "-"], { input: rulesOf("keeps", HOME_SERVER) });
    const plug = async (network: Host): Promise<void> => {
      await nat.execute(["ip", "link", "delete", "in0"]);
      await nat.ip(`link add in0 type veth peer name eth0 netns ${network.path}
        address add ${HOME_ROUTER}/24 dev in0
        link set in0 up`);
    };
    return { address: HOME_SERVER, gateway: HOME_ROUTER, plug };
  }

  /** Adds an A or AAAA record. Names without one don't resolve. */
  async point(name: string, address: string): Promise<void> {
    const url = `http://${ROUTER}:8055/add-${address.includes(":") ? "aaaa" : "a"}`;
    await this.router.must(["curl", "-sSf", "-d", JSON.stringify({ host: name, addresses: [address] }), url]);
  }

  /** Fetches a URL from the router, trusting only pebble's root. Returns the body and the status, as in "hello 200", or curl's error. */
  async visit(url: string, ...options: readonly string[]): Promise<string> {
    const { hostname } = new URL(url);
    const address = /^[\d.]+$/.test(hostname) ? hostname : (await this.router.must(["dig", "+short", `@${ROUTER}`, hostname])).trim();
    if (address === "") return `${hostname} has no A record`;
    const curl = ["curl", "-sS", "--max-time", "5", "--cacert", this.issuer, "--connect-to", `::${address}:`, "-w", " %{http_code}"];
    const { code, stdout, stderr } = await this.router.execute([...curl, ...options, url]);
    return code === 0 ? stdout.replace(/\s+(\d+)$/, " $1").trim() : stderr.trim();
  }
}
