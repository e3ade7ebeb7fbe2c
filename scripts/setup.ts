// Installs what a new Debian machine lacks: packages and node_modules. Everything is checked first, so a second run takes no time and needs
// no network. This script uses only modules of Node.
//
// The CPU, root, /dev/net/tun and cargo are only checked. The messages say what to do.
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { rootProblem } from "./namespaces.ts";
import { onPath, programOnPath } from "./on-path.mjs";
import { IS_WINDOWS, npmScript, ROOT, run, StepError, step } from "./steps.mjs";

/** As `rust-version` in native/Cargo.toml. */
const CARGO_MIN: [number, number] = [1, 100];
/** The package and its program. Debian 12, Debian 13 and Ubuntu 24.04 all have this version. */
const CLANG = "clang-19";
/** The first that knows C23 by its name. */
const CLANG_MIN = 18;

// For each package, a program that proves it is installed; null: ask dpkg.
export const BUILD_PACKAGES: Record<string, string | null> = {
  gcc: "cc", // cargo uses it to link
  "libc6-dev": null,
  [CLANG]: CLANG, // compiles the programs for the kernel
};

export const DEMO_PACKAGES: Record<string, string | null> = {
  iproute2: "ip",
  "util-linux": "nsenter",
  "iputils-ping": "ping",
  python3: "python3",
  curl: "curl",
  nftables: "nft", // the daemon runs it for bridge networks
};

export const BENCH_PACKAGES: Record<string, string | null> = {
  iproute2: "ip",
  "util-linux": "nsenter",
  "iputils-ping": "ping",
  iperf3: "iperf3",
  ethtool: "ethtool",
  procps: "sysctl",
  nftables: "nft",
};

/** Load balancers with which the benchmarks compare services. */
export const BALANCER_PACKAGES: Record<string, string | null> = {
  haproxy: "haproxy",
  "apache2-utils": "ab",
};

export const TEST_PACKAGES: Record<string, string | null> = {
  ...BUILD_PACKAGES,
  ...DEMO_PACKAGES,
  ...BENCH_PACKAGES,
  tcpdump: "tcpdump", // captures packets of a link
  tshark: "tshark", // decodes captures for the interop tests
  "bind9-dnsutils": "dig", // queries the embedded DNS server
  openssl: "openssl", // creates certificates for plugins
  "python3-protobuf": null, // reads reflection descriptors as strictly as protoc
  "python3-scapy": null, // builds frames independently of this project's code
  "python3-dissononce": null, // a Noise library that completes handshakes with the daemon
  "python3-cryptography": null, // seals and opens ESP with their keys
  passt: "pasta", // connects a rootless daemon
  "openssh-client": "ssh", // connects to sockets in virtual machines
  "python3-asyncssh": null, // the server for these connections
  systemd: "systemctl", // starts the installed packages
  "dnsmasq-base": "dnsmasq", // name server in an example
  busybox: "busybox", // has one of the DHCP clients. None of these packages has a service that would use it
  "isc-dhcp-client": "dhclient",
  "dhcpcd-base": "dhcpcd",
  "qemu-system-x86": "qemu-system-x86_64", // runs a kernel with ESP, without /dev/kvm
  "qemu-system-arm": "qemu-system-aarch64", // runs the package for arm64
  e2fsprogs: "mkfs.ext4", // creates the disk of such a machine
  zsh: "zsh", // completes commands
  fish: "fish",
  gzip: "zcat", // reads the history's file
  netbase: null, // has /etc/services and /etc/protocols
  git: "git", // has the latest release
  chromium: "chromium", // shows the map
  "groff-base": "groff", // checks the man pages
  binutils: "readelf", // shows what the addon needs of the system
  "clang-format": "clang-format", // checks the format of C
  "apt-utils": "apt-ftparchive", // makes the apt repository
  gpg: "gpg", // signs it
  "gpg-agent": "gpg-agent",
  gpgv: "gpgv",
};

/**
 * Some programs come in several packages, with different options. For each, the text by which the right program identifies itself.
 * inetutils also has a ping, and busybox has nearly all of them.
 */
const PROVIDERS: Readonly<Record<string, readonly [option: string, answer: RegExp]>> = {
  ip: ["-V", /iproute2/],
  ping: ["-V", /iputils/],
  nsenter: ["--version", /util-linux/],
  sysctl: ["--version", /procps/],
  openssl: ["version", /^OpenSSL/], // that of macOS is LibreSSL
  iperf3: ["--version", /^iperf 3/],
};

/** Where Debian's packages have their programs. */
export const SYSTEM_FOLDERS = ["/usr/sbin", "/usr/bin", "/sbin", "/bin"];

/** Reports whether the program is installed, from the right package. */
async function provided(program: string, folders?: readonly string[]) {
  const path = programOnPath(program, folders);
  if (path === undefined) return false;
  const [option, answer] = PROVIDERS[program] ?? [];
  if (option === undefined || answer === undefined) return true;
  return await run([path, option]).then(
    (text) => answer.test(text),
    () => false,
  );
}

async function installed(name: string) {
  try {
    return (await run(["dpkg-query", "-s", name])).includes("\nStatus: install ok installed\n");
  } catch {
    return false;
  }
}

/** A WebAssembly module with one SIMD instruction. */
const WITH_SIMD = "0061736d010000000105016000017b030201000a080106004100fd0f0b";

/** Returns Node's version. Throws if the CPU is too old. */
export function checkNode() {
  // As src/base/cpu.ts does, which isn't built yet.
  if (process.arch === "x64" && !WebAssembly.validate(Buffer.from(WITH_SIMD, "hex"))) {
    throw new StepError(
      "this CPU lacks SSE4.1, which Weft's engine needs: set the VM's CPU type to `host` or `x86-64-v2-AES`, then shut the VM down and start it again",
    );
  }
  return `Node ${process.versions.node}`;
}

/** Returns cargo's version. Throws if it can't build the addon. */
export async function checkCargo() {
  const needed = `cargo ${CARGO_MIN.join(".")} or newer is needed, because the native addon is written in Rust. Install it from https://rustup.rs`;
  if (!onPath("cargo")) throw new StepError(`cargo is missing: ${needed}`);
  const version = /cargo (\d+)\.(\d+)\S*/.exec(await run(["cargo", "--version"]));
  const [major, minor] = [Number(version?.[1]), Number(version?.[2])];
  if (major < CARGO_MIN[0] || (major === CARGO_MIN[0] && minor < CARGO_MIN[1]))
    throw new StepError(`${version?.[0]} is too old: ${needed}`);
  return version?.[0];
}

async function checkRoot() {
  const problem = await rootProblem();
  if (problem !== null) throw new StepError(problem);
  return "root, with namespaces and TUN";
}

/** Returns the program that compiles native/bpf, as native/build.rs chooses it. */
export const clangProgram = (): string => (onPath(CLANG) ? CLANG : "clang");

/** Reports whether the machine's default clang is new enough, so that no other has to be installed. */
async function isDefaultClangNewEnough(): Promise<boolean> {
  const version = await run(["clang", "-dumpversion"]).catch(() => "");
  return Number.parseInt(version, 10) >= CLANG_MIN;
}

/** Reports whether this is Ubuntu 22.04 or a system that is based on it. Its packages end with clang 15. */
const isJammy = (): boolean => existsSync("/etc/os-release") && /^UBUNTU_CODENAME=jammy$/m.test(readFileSync("/etc/os-release", "utf8"));

/** Returns the names of the packages that aren't installed. */
export async function missingPackages(packages: Record<string, string | null>) {
  const missing = [];
  for (const [name, program] of Object.entries(packages)) {
    // Without dpkg, the compiler will tell whether it has the C library.
    if (name === "libc6-dev" && !onPath("dpkg-query")) continue;
    if (name === CLANG && !onPath(CLANG) && (await isDefaultClangNewEnough())) continue;
    // Tests use Debian's programs, with their options and modules. Any C compiler will do, and other systems have what they have.
    const folders = name in BUILD_PACKAGES || !onPath("apt-get") ? undefined : SYSTEM_FOLDERS;
    if (!(program === null ? await installed(name) : await provided(program, folders))) missing.push(name);
  }
  return missing;
}

/** Returns why this process can't install packages, with the remedy, or null. */
function whyUninstallable(missing: readonly string[]) {
  if (missing.length === 0) return null;
  const wanted = missing.join(" ");
  if (!onPath("apt-get")) return `these Debian packages, or your system's equivalents, are missing: ${wanted}`;
  if (missing.includes(CLANG) && isJammy())
    return `clang ${CLANG_MIN} or newer is missing, and Ubuntu 22.04 has none: install ${CLANG} from https://apt.llvm.org`;
  return process.getuid?.() === 0 ? null : `these packages are missing: install them with \`sudo apt-get install ${wanted}\``;
}

/**
 * Returns why the addon can't be built here, in one line, or null. Packages that `provide` can install are no reason.
 * @param packages what the caller needs besides the compilers
 */
export async function whyNoAddon(packages: Record<string, string | null> = {}): Promise<string | null> {
  if (process.platform !== "linux") return `the native addon is only for Linux, and this system is ${process.platform}`;
  try {
    await checkCargo();
  } catch (error) {
    if (!(error instanceof StepError)) throw error;
    return error.message;
  }
  return whyUninstallable(await missingPackages({ ...BUILD_PACKAGES, ...packages }));
}

/** Installs the missing packages, if allowed. */
export async function debianPackages(packages: Record<string, string | null>) {
  const missing = await missingPackages(packages);
  if (missing.length === 0) return null;
  const wanted = missing.join(" ");
  const problem = whyUninstallable(missing);
  if (problem !== null) throw new StepError(problem);
  const env = { DEBIAN_FRONTEND: "noninteractive" };
  try {
    await run(["apt-get", "-q", "update"], { env });
    await run(["apt-get", "-q", "-y", "install", "--no-install-recommends", ...missing], { env });
  } catch (error) {
    const output = error instanceof StepError ? error.output : "";
    throw new StepError(`apt-get could not install ${wanted}. Is the network reachable? Install them by hand and run again`, output);
  }
  return `installed ${wanted}`;
}

/**
 * Reports whether node_modules has exactly what package-lock.json lists. npm saves a copy of the list after an installation. Times are no
 * help, because git changes that of package-lock.json on checkout.
 */
function nodeModulesMatch() {
  const read = (path: string): Record<string, { version: string; integrity?: string; optional?: boolean }> =>
    JSON.parse(readFileSync(join(ROOT, path), "utf8")).packages;
  if (!existsSync(join(ROOT, "node_modules/.package-lock.json"))) return false;
  const wanted = read("package-lock.json");
  const there = read("node_modules/.package-lock.json");
  for (const [path, entry] of Object.entries(wanted)) {
    if (path === "") continue;
    const found = there[path];
    if (found ? found.version !== entry.version || found.integrity !== entry.integrity : !entry.optional) return false;
  }
  return Object.keys(there).every((path) => path in wanted);
}

function requireNpm() {
  if (onPath("npm") || (IS_WINDOWS && npmScript() !== undefined)) return;
  const remedy = onPath("apt-get") ? "install it with `apt-get install npm`" : "install Node from https://nodejs.org, which includes it";
  throw new StepError(`npm is missing: ${remedy}`);
}

/** npm's codes for a registry that it can't reach. */
const NETWORK_FAILURE = /\b(ENOTFOUND|EAI_AGAIN|ECONN\w+|ETIMEDOUT|E\w+TIMEOUT|ERR_SOCKET_TIMEOUT|E(NET|HOST)UNREACH)\b/;

function installationFailure({ message, output }: StepError) {
  if (NETWORK_FAILURE.test(output))
    return new StepError("`npm ci` failed, because it can't reach its registry: check the network, and npm's settings for proxies", output);
  return new StepError(output === "" ? message : "`npm ci` failed: npm's output above says why", output);
}

/** Installs the packages of package-lock.json, unless they are there. */
export async function nodeModules() {
  if (nodeModulesMatch()) return null;
  requireNpm();
  try {
    // Without a network, npm would retry for ten minutes before failing.
    await run(["npm", "ci", "--no-audit", "--no-fund", "--fetch-retries=1", "--fetch-retry-mintimeout=2000"], {
      env: { WEFT_SETUP: "1" }, // the build comes next
    });
  } catch (error) {
    throw error instanceof StepError ? installationFailure(error) : error;
  }
  return undefined;
}

/** Debian packages besides the compilers, whether namespaces and TAPs will be created, and whether Rust and C will be compiled. */
export interface Needs {
  packages?: Record<string, string | null>;
  privileged?: boolean;
  compilers?: boolean;
}

/** Checks and installs what isn't part of the checkout. */
export async function provide({ packages = {}, privileged = false, compilers = true }: Needs) {
  if (compilers) await step("Rust", checkCargo);
  if (privileged) await step("privileges", checkRoot);
  const wanted = { ...(compilers ? BUILD_PACKAGES : {}), ...packages };
  if (Object.keys(wanted).length > 0) await step("Debian packages", () => debianPackages(wanted));
}

export async function setup(needs: Needs = {}) {
  await step("Node", checkNode);
  await provide(needs);
  await step("npm packages", nodeModules);
}
