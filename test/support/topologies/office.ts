// An office whose only way out is Debian's Squid. The proxy is also on the link of cluster-hosts.ts, and forwards no packets.
// @needs squid openssl
import { execFileSync } from "node:child_process";
import { chmodSync, cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { bracketed } from "../../../src/net/text.ts";
import type { Host, Lab } from "../hosts.ts";
import type { Background } from "../lab/background.ts";
import { squidFolder } from "../programs/squid.ts";
import { world } from "../worlds/choice.ts";
import { hostOnLink } from "./cluster-hosts.ts";

const IPV6 = world().underlay === "ipv6";
const officeAddress = (number: number): string => `${IPV6 ? "fd50::" : "192.168.50."}${number}`;
const inOffice = (number: number): string => `${officeAddress(number)}/${IPV6 ? 64 : 24}`;

export const PROXY_URL = `http://${bracketed(officeAddress(1))}:3128`;
/** Here the proxy wants the user ann, with `PASSWORD`. */
export const LOGIN_PROXY_URL = `http://${bracketed(officeAddress(1))}:3129`;
export const PASSWORD = "made/up@1";

/** What an administrator adds to the stock rules, and the paths of a Squid that isn't installed. */
const localRules = (folder: string): string => `
http_port 3129 name=login
auth_param basic program ${folder}/usr/lib/squid/basic_ncsa_auth ${folder}/passwords
acl login myportname login
acl known proxy_auth REQUIRED
http_access deny login !known
http_access allow localnet

visible_hostname proxy.test
dns_nameservers 127.0.0.1
pid_filename none
access_log none
cache_log /dev/null
netdb_filename none
pinger_enable off
shutdown_lifetime 0 seconds
mime_table ${folder}/usr/share/squid/mime.conf
icon_directory ${folder}/usr/share/squid/icons
error_directory ${folder}/usr/share/squid-langpack/templates
unlinkd_program ${folder}/usr/lib/squid/unlinkd
logfile_daemon ${folder}/usr/lib/squid/log_file_daemon
`;

export class Office {
  readonly #lab: Lab;
  readonly #proxy: Host;
  /** A copy of Squid's files that its unprivileged user can read. */
  readonly #folder: string;
  #squid: Background | null = null;
  #hosts = 1;

  private constructor(lab: Lab, proxy: Host, folder: string) {
    this.#lab = lab;
    this.#proxy = proxy;
    this.#folder = folder;
  }

  /** `index`: of the proxy on the cluster's link. */
  static async open(lab: Lab, link: Host, index: number): Promise<Office> {
    const proxy = await hostOnLink(lab, link, index, "proxy");
    await proxy.ip(`link add br0 type bridge forward_delay 0\nlink set br0 up\naddress add ${inOffice(1)} dev br0${IPV6 ? " nodad" : ""}`);
    const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-squid-`));
    const office = new Office(lab, proxy, folder);
    lab.defer(async () => {
      await office.stopProxy();
      rmSync(folder, { recursive: true });
    });
    cpSync(await squidFolder(), folder, { recursive: true, verbatimSymlinks: true });
    chmodSync(folder, 0o755);
    writeFileSync(join(folder, "passwords"), `ann:${execFileSync("openssl", ["passwd", "-apr1", PASSWORD], { encoding: "utf8" })}`);
    const stock = readFileSync(join(folder, "etc/squid/squid.conf"), "utf8");
    writeFileSync(join(folder, "squid.conf"), stock.replace(/^include .*$/m, localRules(folder)).replace(/^coredump_dir .*$/m, ""));
    await office.startProxy();
    return office;
  }

  /** With `hasDefaultRoute`, its direct connections get no answer. Otherwise they fail at once. */
  async host(name: string, { hasDefaultRoute }: { readonly hasDefaultRoute: boolean }): Promise<Host> {
    const number = ++this.#hosts;
    const host = await this.#lab.host(name);
    await this.#lab.wire([host, "up0", inOffice(number)], [this.#proxy, `desk${number}`]);
    await this.#proxy.ip(`link set desk${number} master br0`);
    if (hasDefaultRoute) await host.ip(`route add default via ${officeAddress(1)}`);
    return host;
  }

  async startProxy(): Promise<void> {
    const folder = this.#folder;
    const libraries = ["x86_64", "aarch64"].flatMap((cpu) => ["usr/lib", "lib"].map((lib) => join(folder, lib, `${cpu}-linux-gnu`)));
    // The name keeps its shared memory apart from that of another Squid.
    const squid = [join(folder, "usr/sbin/squid"), "-N", "-d1", "-n", `weft${process.pid}`, "-f", join(folder, "squid.conf")];
    this.#squid = this.#proxy.background(squid, { LD_LIBRARY_PATH: libraries.join(":") });
    await this.#squid.until(/Accepting HTTP Socket connections.*:3128/);
  }

  async stopProxy(): Promise<void> {
    await this.#squid?.end();
    this.#squid = null;
  }
}
