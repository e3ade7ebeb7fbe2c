// Programs of others that Weft is tested with, each in two versions: the one of Debian 12, and the newest that Debian has. They are
// unpacked under build/partners, and not installed.
//
// Tests use the programs that `npm test` provides, which are Debian 12's there. WEFT_PARTNERS=newest has them use those of this table
// instead, and `npm run nightly` runs the files concerned a second time with it.
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { run } from "../../../scripts/steps.mjs";
import { ROOT } from "../../../src/base/paths.ts";

export type Edition = "debian12" | "newest";
export type PartnerName = keyof typeof PARTNERS;

interface Source {
  /** The last suite that has a package wins. */
  readonly suites: readonly string[];
  readonly packages: readonly string[];
  /** Absent: Debian's. */
  readonly mirror?: string;
  /** Absolute, or below ROOT. */
  readonly keys?: string;
}

const NEWEST = ["testing", "experimental"];

const PODMAN = ["podman", "conmon", "runc", "busybox-static", "containernetworking-plugins", "iptables"];

const both = (...packages: readonly string[]): Readonly<Record<Edition, Source>> => ({
  debian12: { suites: ["bookworm"], packages },
  newest: { suites: NEWEST, packages },
});

const DOCKER_26: Source = { suites: ["trixie"], packages: ["docker.io", "docker-cli", "docker-compose", "iptables"] };

export const PARTNERS = {
  podman: {
    debian12: { suites: ["bookworm"], packages: PODMAN },
    newest: { suites: NEWEST, packages: [...PODMAN, "netavark"] },
  },
  docker: {
    debian12: { suites: ["bookworm"], packages: ["docker.io", "docker-compose", "iptables"] },
    newest: { suites: NEWEST, packages: ["docker.io", "docker-cli", "docker-compose", "iptables"] },
  },
  docker26: { debian12: DOCKER_26, newest: DOCKER_26 },
  containerd: both("containerd", "runc", "iptables"),
  etcd: both("etcd-server"),
  pasta: both("passt"),
  qemu: both("qemu-system-x86"),
  emulator: both("qemu-user-static"),
  routers: both("bird2", "frr", "gobgpd"),
  firewalld: both("firewalld"),
  ufw: both("ufw"),
  nftables: both("nftables"),
  prometheus: both("prometheus"),
  traversal: both("stun-client", "stun-server", "python3-aioice"),
  avahi: both("avahi-daemon", "avahi-utils", "dbus-daemon", "dbus-system-bus-common"),
  door: both("caddy", "pebble"),
  names: both("bind9", "bind9-dnsutils"),
  nginx: both("nginx"),
  proxies: both("nginx", "haproxy"),
  databases: both("postgresql", "redis-server"),
  mariadb: both("mariadb-server"),
  clients: both(
    "apt",
    "python3-pip",
    "git",
    "python3-pymongo",
    "python3-dnspython",
    "default-jre-headless",
    "nginx",
    "postfix",
    "dnsmasq-base",
    "busybox-static",
    "libatomic1", // for Node
  ),
  visitors: both("curl", "libnss3-tools"),
  wireguard: both("wireguard-go", "wireguard-tools", "socat"),
} as const satisfies Readonly<Record<string, Readonly<Record<Edition, Source>>>>;

function chosenEdition(): Edition | undefined {
  const name = process.env.WEFT_PARTNERS;
  if (name === undefined || name === "debian12" || name === "newest") return name;
  throw new Error(`WEFT_PARTNERS is "${name}": it can be debian12 or newest`);
}

/** The edition that the tests use; undefined: the programs provided by `npm test`. */
export const EDITION = chosenEdition();

const MIRROR = "http://deb.debian.org/debian";
const KEYS = "/usr/share/keyrings/debian-archive-keyring.gpg";
/** Folders that older packages have next to /usr. They are links into /usr, which `dpkg-deb -x` would replace. */
const MERGED = ["bin", "sbin", "lib", "lib64"];
const UNPACK = 'dpkg-deb --fsys-tarfile "$1" | tar -x --keep-directory-symlink -C "$2"';

/** Fetches a distribution's lists of packages into the folder `apt`, and returns apt's options for an empty system with them. */
export async function aptFor(apt: string, source: Omit<Source, "packages">, architecture?: string): Promise<readonly string[]> {
  const { suites, mirror = MIRROR, keys = KEYS } = source;
  for (const one of ["lists/partial", "archives/partial"]) mkdirSync(join(apt, one), { recursive: true });
  writeFileSync(join(apt, "sources"), suites.map((suite) => `deb [signed-by=${resolve(ROOT, keys)}] ${mirror} ${suite} main\n`).join(""));
  writeFileSync(join(apt, "status"), "");
  const settings = {
    ...(architecture === undefined ? {} : { "APT::Architecture": architecture, "APT::Architectures": architecture }),
    "Dir::Etc::sourcelist": join(apt, "sources"),
    "Dir::Etc::sourceparts": "/dev/null",
    "Dir::State::lists": join(apt, "lists"),
    "Dir::State::status": join(apt, "status"),
    "Dir::Cache": apt,
    "Dir::Cache::pkgcache": "pkgcache.bin",
    "Acquire::Languages": "none",
    "Acquire::GzipIndexes": "false",
    "APT::Sandbox::User": "root",
    "APT::Default-Release": suites.at(-1)!,
  };
  const options = Object.entries(settings).flatMap(([key, value]) => ["-o", `${key}=${value}`]);
  // Each partner of a suite needs the same lists. With a copy of them, apt only checks that they are current.
  const lists = join(ROOT, "build/apt-lists", [...suites, architecture ?? "own"].join("-"));
  if (existsSync(lists)) await run(["cp", "--archive", `${lists}/.`, join(apt, "lists")]);
  await run(["apt-get", "-q", ...options, "update"]);
  await makeOnce(lists, (made) => run(["cp", "--archive", `${apt}/lists/.`, made]));
  return options;
}

/**
 * Downloads packages with all dependencies into FOLDER/apt/archives, as for an empty Debian, and unpacks them into FOLDER/root. Returns
 * apt's options for this Debian.
 */
export async function unpackPackages(folder: string, source: Source, architecture?: string): Promise<readonly string[]> {
  const apt = join(folder, "apt");
  const root = join(folder, "root");
  for (const one of MERGED) {
    mkdirSync(join(root, "usr", one), { recursive: true });
    symlinkSync(`usr/${one}`, join(root, one));
  }
  const options = await aptFor(apt, source, architecture);
  await run(["apt-get", "-q", "-y", ...options, "install", "--download-only", "--no-install-recommends", ...source.packages]);
  const archives = join(apt, "archives");
  for (const file of readdirSync(archives).filter((one) => one.endsWith(".deb")))
    await run(["sh", "-ec", UNPACK, "sh", join(archives, file), root]);
  return options;
}

/**
 * Returns a folder like /usr with the partner and all its dependencies, so nothing depends on the machine's packages. Mount it over /usr in
 * a namespace: programs and libraries of different versions can't be mixed.
 */
export async function unpackPartner(name: PartnerName, edition: Edition): Promise<string> {
  const folder = join(ROOT, "build/partners", `${name}-${edition}`);
  if (existsSync(folder)) return join(folder, "usr");
  const unfinished = `${folder}.${process.pid}`;
  try {
    await unpackPackages(unfinished, PARTNERS[name][edition]);
    // Another test file may have unpacked it in the meantime.
    if (!existsSync(folder)) renameSync(join(unfinished, "root"), folder);
  } finally {
    rmSync(unfinished, { recursive: true, force: true });
  }
  return join(folder, "usr");
}

/** The same for the edition that the tests use; null: the partner is installed on the machine. */
export const chosenPartner = async (name: keyof typeof PARTNERS): Promise<string | null> =>
  EDITION === undefined ? null : await unpackPartner(name, EDITION);

/**
 * The prefix for a command line that runs one of the partner's programs in a mount namespace with its own libraries. `edition`: for a
 * partner that `npm test` doesn't install.
 */
export async function withPartner(name: keyof typeof PARTNERS, edition = EDITION): Promise<readonly string[]> {
  if (edition === undefined) return [];
  const programs = await unpackPartner(name, edition);
  const script = `mount -t overlay -o lowerdir=${programs}:/usr overlay /usr; exec "$@"`;
  return ["unshare", "--mount", "--propagation", "slave", "sh", "-ec", script, "sh"];
}
