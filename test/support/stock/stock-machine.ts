// A server with stock Debian 13 on a StockLan, and its user, who has sudo. Nothing is prepared for Weft: it gets what its packages bring,
// and only its ACME directory is replaced.
//
//   const lan = await StockLan.start(lab);
//   const a = await StockMachine.boot(lan, "a");
//   await a.installDocker();
//   await a.installWeft();
//   await a.must("docker compose up -d");
// @needs debian-package caddy-package stock:trixie
import { copyFileSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { Background, must } from "../hosts.ts";
import { caddyPackage } from "../packages/caddy-package.ts";
import { debianPackage } from "../packages/debian-package.ts";
import { ServiceHost } from "../weft-host.ts";
import { USE_CURRENT_DOCKER } from "./current-docker.ts";
import { importImages } from "./stock-images.ts";
import { ACME_DIRECTORY, ROUTER, type StockLan, type Uplink } from "./stock-lan.ts";
import { DOCKER, type Suite, stockSystem } from "./stock-systems.ts";
import { type Outcome, SystemdHost } from "./systemd-host.ts";

export const USER = "me";
const SETTINGS = "/etc/weft/weft.json";
const ACME_ROOT = "/etc/ssl/acme.pem";

/** Writes what an installer would configure into a folder, which becomes the top layer of the machine's disk. */
function configure(layer: string, lan: StockLan, name: string, { address, gateway }: Uplink): void {
  const files = {
    "/etc/hostname": `${name}\n`,
    "/etc/hosts": `127.0.0.1 localhost\n::1 localhost\n127.0.1.1 ${name}\n`,
    "/etc/systemd/network/10-eth0.network": `[Match]\nName=eth0\n[Network]\nAddress=${address}/24\nGateway=${gateway}\nDNS=${ROUTER}\n`,
    "/etc/sudoers.d/users": "%sudo ALL=(ALL:ALL) NOPASSWD: ALL\n",
    [ACME_ROOT]: readFileSync(lan.acmeCertificate, "utf8"),
  };
  const links = {
    "/etc/resolv.conf": "../run/systemd/resolve/stub-resolv.conf",
    "/etc/systemd/system/multi-user.target.wants/systemd-networkd.service": "/usr/lib/systemd/system/systemd-networkd.service",
    // Without a mirror they would only hold apt's lock.
    "/etc/systemd/system/apt-daily.timer": "/dev/null",
    "/etc/systemd/system/apt-daily-upgrade.timer": "/dev/null",
    // The machine has no console, and no kernel of its own.
    "/etc/systemd/system/systemd-modules-load.service": "/dev/null",
    "/etc/systemd/system/getty.target": "/dev/null",
  };
  for (const path of Object.keys({ ...files, ...links })) mkdirSync(dirname(join(layer, path)), { recursive: true });
  for (const [path, text] of Object.entries(files)) writeFileSync(join(layer, path), text);
  for (const [path, target] of Object.entries(links)) symlinkSync(target, join(layer, path));
}

const FIRST_BOOT = `useradd --create-home --shell /bin/bash --groups sudo ${USER}
# With this file, each installation has dpkg read all man pages.
rm -f /var/lib/man-db/auto-update
systemctl enable --now systemd-networkd-wait-online`;

/** A login reads the user's groups anew, and starts in the home folder. */
const login = (command: string): string[] => ["runuser", "--login", USER, "--command", `exec 2>&1; ${command}`];

export class StockMachine extends ServiceHost {
  readonly lan: StockLan;
  readonly address: string;
  /** Runs programs as root, and reboots. */
  readonly system: SystemdHost;
  readonly #suite: Suite;

  private constructor(lan: StockLan, address: string, system: SystemdHost, suite: Suite) {
    super();
    this.lan = lan;
    this.address = address;
    this.system = system;
    this.#suite = suite;
  }

  /** The machines of a LAN get 192.0.2.1, 192.0.2.2 and so on, in the order of the calls. `hasCgroupV2`: even if this machine has v1. */
  static async boot(
    lan: StockLan,
    name: string,
    { hasCgroupV2 = false, isLxc = false, isBehindNat = false, suite = "trixie" as Suite } = {},
  ): Promise<StockMachine> {
    const uplink = isBehindNat ? await lan.reserveBehindNat() : lan.reserve();
    const layer = join(lan.folder, `machine-${name}`);
    configure(layer, lan, name, uplink);
    const system = await SystemdHost.boot(lan.shared, `${layer}:${await stockSystem(suite)}`, uplink.plug, hasCgroupV2, isLxc);
    lan.lab.defer(() => system.end());
    await system.must("sh", "-ec", FIRST_BOOT);
    return new StockMachine(lan, uplink.address, system, suite);
  }

  execute(argv: readonly string[]): ReturnType<SystemdHost["execute"]> {
    return this.system.execute(argv);
  }

  /** Runs a shell command line as the user. */
  type(command: string): Promise<Outcome> {
    return this.system.run(...login(command));
  }

  /** The same, but throws on failure. */
  must(command: string): Promise<string> {
    return this.system.must(...login(command));
  }

  /** Starts a command line of the user that keeps running. Signals don't reach it, but it ends with the machine. */
  background(command: string): Background {
    return new Background(this.system.argv(login(command)));
  }

  /** Writes a file as the user. A relative path starts at the home folder. */
  override async write(path: string, text: string): Promise<void> {
    await this.must(`mkdir -p '${dirname(path)}' && echo '${Buffer.from(text).toString("base64")}' | base64 -d > '${path}'`);
  }

  /** Installs packages of Debian. Only those that stock-systems.ts has put into apt's cache are available. */
  async install(...packages: readonly string[]): Promise<void> {
    await this.system.must("apt-get", "install", "--yes", "--no-download", "--no-install-recommends", ...packages);
  }

  /** Installs the suite's Docker and Compose with the images of stock-images.ts, and adds the user to the group docker. */
  async installDocker(): Promise<void> {
    if (this.#suite === "current") await this.system.must("sh", "-ec", USE_CURRENT_DOCKER);
    await this.install(...DOCKER);
    await this.system.must("usermod", "--append", "--groups", "docker", USER);
    await this.system.must("sh", "-c", importImages("docker"));
  }

  /** See apps/images.ts. */
  loadImage(archive: string): Promise<string> {
    const load = this.system.argv(["docker", "load"]);
    return must(["sh", "-c", 'exec "$@" < "$0"', archive, ...load], { timeoutMs: 120_000 });
  }

  /** Puts the packages weft and weft-caddy into a folder of the user, and returns their paths there. */
  async copyPackages(folder = "build/packages"): Promise<readonly [weft: string, caddy: string]> {
    const copy = async (file: string): Promise<string> => {
      const shared = `${this.address}-${basename(file)}`;
      copyFileSync(file, join(this.lan.shared, shared));
      const path = resolve("/home", USER, folder, basename(file));
      await this.must(`mkdir -p ${dirname(path)} && ln -sf /share/${shared} ${path}`);
      return path;
    };
    return [await copy(await debianPackage()), await copy(await caddyPackage())];
  }

  /**
   * Copies the packages, and writes their settings plus the ACME directory. That comes before the installation, because a restart could
   * hide a fault of the first start.
   */
  async prepareWeft(folder?: string): Promise<void> {
    const [weft] = await this.copyPackages(folder);
    await this.system.must("sh", "-c", `dpkg-deb --fsys-tarfile "$0" | tar -x -C / .${SETTINGS}`, weft);
    await this.addSettings({ acme: { directory: ACME_DIRECTORY, root: ACME_ROOT } });
  }

  /** Installs weft and weft-caddy with README.md's command. */
  async installWeft(): Promise<void> {
    await this.prepareWeft();
    await this.must("sudo apt install --yes -o Dpkg::Options::=--force-confold ./build/packages/weft*.deb");
  }

  /** Adds to the daemon's settings, without restarting it. */
  async addSettings(more: object): Promise<void> {
    const settings = JSON.stringify({ ...JSON.parse(await this.system.must("cat", SETTINGS)), ...more });
    await this.system.must("sh", "-c", `printf '%s\\n' "$0" > ${SETTINGS}`, settings);
  }
}
