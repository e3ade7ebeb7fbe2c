// A real OpenSSH server on a test host, and a laptop that logs in to it.
//
// The server has its own view of /etc, /usr and /run, so nothing of the machine changes. There, /usr/bin/weft is this checkout, the default
// socket leads to the host's test daemon, and sudo works. The laptop's `ssh` is the system's, with the laptop's config file.
// @needs sshd
import { appendFileSync, chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { type Daemon, WEFT } from "../daemon.ts";
import { type Background, type ExecuteOptions, type Host, type Lab, must, namespaceMounts, type Outcome } from "../hosts.ts";
import { sshServer } from "../programs/ssh-server.ts";

/** The accounts of each server. `admin` and the two with other shells may use sudo without a password, `pi` with one, and `me` not at all. */
const ACCOUNTS = {
  root: { uid: 0, shell: "/bin/bash" },
  admin: { uid: 61_001, shell: "/bin/bash" },
  me: { uid: 61_002, shell: "/bin/bash" },
  fish: { uid: 61_003, shell: "/usr/bin/fish" },
  csh: { uid: 61_004, shell: "/usr/bin/tcsh" },
  pi: { uid: 61_005, shell: "/bin/bash" },
} as const;

export type Account = keyof typeof ACCOUNTS;

/** The password of all accounts. */
export const PASSWORD = "open sesame";

/** Where logins and sudo find Node. */
const NODE = "/usr/local/bin/node";

const MOUNTS = `
mount -t overlay -o "ro,lowerdir=$1/etc:/etc" overlay /etc
mount -t overlay -o "ro,lowerdir=$1/usr:$2/usr:/usr" overlay /usr
mount --no-mtab --bind "$1/sudoers.d" /etc/sudoers.d
if [ -d /run/netns ]; then mount --rbind /run/netns "$1/run/netns"; fi
mount --no-mtab --rbind "$1/run" /run
hostname "$3"
exec /usr/sbin/sshd -D -e -f "$1/sshd_config"`;

function temporaryFolder(lab: Lab): string {
  const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-`));
  chmodSync(folder, 0o755);
  lab.defer(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

function write(path: string, lines: readonly string[], mode = 0o644): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, lines.map((line) => `${line}\n`).join(""), { mode });
}

function link(target: string, path: string): void {
  mkdirSync(dirname(path), { recursive: true });
  symlinkSync(target, path);
}

/** Creates a key pair, and returns the line of the public key. */
async function makeKey(path: string, comment: string): Promise<string> {
  await must(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", comment, "-f", path]);
  return readFileSync(`${path}.pub`, "utf8").trim();
}

/** Makes the namespaces that the daemon mounts later appear in other mount namespaces, too. The daemon's clean-up unmounts the folder. */
export async function shareMounts({ stateDir }: Daemon): Promise<void> {
  // A namespace that the new mount covered would keep its file from being removed. So each is mounted elsewhere meanwhile.
  const script = `
    held=$(mktemp -d "$0-XXXXXX")
    for path; do touch "$held/\${path##*/}"; mount --bind "$path" "$held/\${path##*/}"; umount -l "$path"; done
    mount --bind "$0" "$0"
    mount --make-shared "$0"
    for path; do mount --bind "$held/\${path##*/}" "$path"; umount -l "$held/\${path##*/}"; done
    rm -r "$held"`;
  await must(["sh", "-ec", script, stateDir, ...namespaceMounts(`${stateDir}/`)]);
  // Ordinary users reach the socket, whose own mode keeps them out.
  chmodSync(stateDir, 0o711);
}

export class SshServer {
  /** The host's name, also for `hostname` in a login. */
  readonly name: string;
  readonly daemon: Daemon;
  readonly #lab: Lab;
  readonly #folder: string;
  #process: Background | undefined;

  private constructor(lab: Lab, daemon: Daemon, name: string) {
    this.name = name;
    this.daemon = daemon;
    this.#lab = lab;
    this.#folder = temporaryFolder(lab);
  }

  /** Starts sshd at ports 22 and 2222 of all addresses of the daemon's host. It ends with the lab. */
  static async start(lab: Lab, daemon: Daemon, name = "db-1"): Promise<SshServer> {
    const server = new SshServer(lab, daemon, name);
    await Promise.all([server.#furnish(), shareMounts(daemon)]);
    await server.listen();
    return server;
  }

  async #furnish(): Promise<void> {
    const at = (path: string): string => join(this.#folder, path);
    const accounts = Object.entries(ACCOUNTS);
    const hash = (await must(["openssl", "passwd", "-6", PASSWORD])).trim();
    write(at("etc/passwd"), [
      ...accounts.map(([name, { uid, shell }]) => `${name}:x:${uid}:${uid}::${this.home(name as Account)}:${shell}`),
      ...["sshd:x:61000:65534::/run/sshd:/usr/sbin/nologin", "nobody:x:65534:65534::/nonexistent:/usr/sbin/nologin"],
    ]);
    write(at("etc/group"), [...accounts.map(([name, { uid }]) => `${name}:x:${uid}:`), "tty:x:5:", "nogroup:x:65534:"]);
    write(
      at("etc/shadow"),
      accounts.map(([name]) => `${name}:${hash}:20000::::::`),
      0o600,
    );
    write(at("etc/hosts"), [`127.0.0.1 localhost ${this.name}`, `::1 localhost ${this.name}`]);
    write(
      at("etc/sudoers"),
      [
        "Defaults env_reset, use_pty, !syslog, secure_path=/usr/local/bin:/usr/sbin:/usr/bin",
        "root,admin,fish,csh ALL=(ALL:ALL) NOPASSWD: ALL",
        "pi ALL=(ALL:ALL) ALL",
        "@includedir /etc/sudoers.d",
      ],
      0o440,
    );
    write(at("etc/pam.d/sudo"), ["auth required pam_unix.so nodelay", "account required pam_permit.so", "session required pam_permit.so"]);
    for (const name of ["etc/sudoers.d", "sudoers.d"]) mkdirSync(at(name));
    link(WEFT, at("usr/bin/weft"));
    // A link to its own path would hide the machine's Node.
    if (process.execPath !== NODE) link(process.execPath, at(NODE));
    link(this.daemon.socket, at("run/weft/weft.sock"));
    for (const name of ["sshd", "netns"]) mkdirSync(at(`run/${name}`));
    for (const [name, { uid }] of accounts) {
      write(this.authorizedKeys(name as Account), []);
      await must(["chown", "-R", `${uid}:${uid}`, this.home(name as Account)]);
    }
    await makeKey(at("host_key"), this.name);
    write(at("sshd_config"), [
      ...["Port 22", "Port 2222", `HostKey ${at("host_key")}`, "PidFile none", "UsePAM no", "PermitRootLogin yes"],
      // The homes are below /tmp, which all users may write to.
      "StrictModes no",
    ]);
  }

  /** Starts sshd again after `stop`. */
  async listen(): Promise<void> {
    const unshare = ["unshare", "--mount", "--uts", "--propagation", "slave"];
    this.#process = this.#lab.background(this.daemon.host, [
      ...unshare,
      "sh",
      "-ec",
      MOUNTS,
      "sh",
      this.#folder,
      await sshServer(),
      this.name,
    ]);
    await this.#process.until(/(Server listening on 0\.0\.0\.0 port[\s\S]*){2}/);
  }

  /** Takes no more logins. Open sessions go on. */
  async stop(): Promise<void> {
    const { child } = this.#process!;
    const exited = new Promise((done) => child.once("exit", done));
    child.kill();
    await exited;
  }

  /** Everything that sshd has logged since its last start. */
  get log(): string {
    return this.#process!.stderr;
  }

  /** The line for known_hosts, without a name. */
  get hostKey(): string {
    return readFileSync(join(this.#folder, "host_key.pub"), "utf8").trim();
  }

  home(account: Account): string {
    return join(this.#folder, "home", account);
  }

  /** The path of an account's file. */
  authorizedKeys(account: Account = "root"): string {
    return join(this.home(account), ".ssh/authorized_keys");
  }

  /** Adds a line to an account's authorized_keys: a public key, or what `weft grant` prints. */
  authorize(line: string, account: Account = "root"): void {
    appendFileSync(this.authorizedKeys(account), `${line.trim()}\n`);
  }

  /** The command line of a program that runs as root, and sees the host as a login does. */
  argv(argv: readonly string[]): string[] {
    return ["nsenter", "--target", String(this.#process!.pid), "--net", "--mount", "--uts", ...argv];
  }
}

export interface LaptopOptions extends ExecuteOptions {
  /** The name of the key that ssh offers. Default: "own". */
  readonly key?: string;
}

/** Chooses the key by a variable, so tests can use several at once. */
const SSH_WRAPPER = [
  "#!/bin/sh",
  'home=$(dirname "$(dirname "$0")")',
  'exec /usr/bin/ssh -F "$home/.ssh/config" -i "$home/.ssh/$TEST_KEY" "$@"',
];

export class SshLaptop {
  readonly host: Host;
  readonly home: string;
  /** How the command line starts. Default: this checkout's bin/weft. */
  program: readonly string[] = [WEFT];
  readonly #lab: Lab;
  #wires = 0;

  private constructor(lab: Lab, host: Host) {
    this.host = host;
    this.home = temporaryFolder(lab);
    this.#lab = lab;
  }

  /** Creates a namespace without a daemon, and the key "own". */
  static async create(lab: Lab, name = "laptop"): Promise<SshLaptop> {
    const laptop = new SshLaptop(lab, await lab.host(name));
    const known = join(laptop.home, ".ssh/known_hosts");
    write(join(laptop.home, "bin/ssh"), SSH_WRAPPER, 0o755);
    write(known, []);
    write(laptop.config, ["Host *", `UserKnownHostsFile ${known}`, "GlobalKnownHostsFile /dev/null", "IdentitiesOnly yes", "User root"]);
    await laptop.newKey("own");
    return laptop;
  }

  /** The path of its ssh config. */
  get config(): string {
    return join(this.home, ".ssh/config");
  }

  /** Puts settings for a name before all others, so they win. */
  configure(name: string, ...settings: readonly string[]): void {
    writeFileSync(this.config, `${[`Host ${name}`, ...settings].join("\n")}\n${readFileSync(this.config, "utf8")}`);
  }

  /** Creates a key that no server knows yet. Returns the path of its public half. */
  async newKey(name: string): Promise<string> {
    await makeKey(join(this.home, ".ssh", name), name);
    return join(this.home, ".ssh", `${name}.pub`);
  }

  /** Makes `ssh NAME` reach the server at an address that the laptop has a route to, and lets the key "own" log in to all accounts. */
  know(server: SshServer, address: string): void {
    this.configure(server.name, `HostName ${address}`);
    appendFileSync(join(this.home, ".ssh/known_hosts"), `* ${server.hostKey}\n`);
    const key = readFileSync(join(this.home, ".ssh/own.pub"), "utf8");
    for (const account of Object.keys(ACCOUNTS)) server.authorize(key, account as Account);
  }

  /** Wires the laptop to the server's host, and calls `know`. Both ends are named `link`. Each host takes one laptop this way. */
  async connect(server: SshServer): Promise<{ readonly link: string; readonly ipv4: string; readonly ipv6: string }> {
    this.#wires += 1;
    const [name, v4, v6] = [`ssh${this.#wires}`, `198.18.${200 + this.#wires}.`, `2001:db8:22:${this.#wires}::`];
    await this.#lab.wire([server.daemon.host, name, `${v4}1/24`, `${v6}1/64`], [this.host, name, `${v4}2/24`, `${v6}2/64`]);
    this.know(server, `${v4}1`);
    return { link: name, ipv4: `${v4}1`, ipv6: `${v6}1` };
  }

  /** The variables of the laptop's programs. */
  env({ key = "own", env }: LaptopOptions = {}): Record<string, string> {
    return { HOME: this.home, PATH: `${join(this.home, "bin")}:${process.env.PATH}`, TEST_KEY: key, ...env };
  }

  /** Runs any program, such as ssh or curl. */
  execute(argv: readonly string[], options: LaptopOptions = {}): Promise<Outcome> {
    return this.host.execute(argv, { ...options, env: this.env(options) });
  }

  weft(args: readonly string[], options: LaptopOptions = {}): Promise<Outcome> {
    return this.execute([...this.program, ...args], options);
  }

  /** Starts the command line. It ends with the lab. */
  background(args: readonly string[], options: LaptopOptions = {}): Background {
    return this.#lab.background(this.host, [...this.program, ...args], this.env(options));
  }
}

/** Runs the command at the end of a message about sudo on db-1, as a user does who types their password. */
export async function runAdvice(laptop: SshLaptop, account: Account, message: string): Promise<void> {
  const [, advice] = /: (echo '.*)\n$/.exec(message) ?? [];
  if (advice === undefined) throw new Error(`no command in: ${message}`);
  // Without a terminal, sudo remembers the password for the commands of one shell.
  const line = `echo '${PASSWORD}' | sudo -S -v && ${advice}`;
  const { code, stderr } = await laptop.execute(["ssh", `${account}@db-1`, line]);
  if (code !== 0) throw new Error(`${advice} failed: ${stderr}`);
}
