// The machines on which a release stores the data of a fixture, and on which that data is opened again. Both times they have the same
// paths, addresses and identities, so Weft takes the second start for a reboot.
//
//   host 10.78.0.1 ── spare 10.78.0.4, 10.78.0.6        manager 10.79.0.1 ── worker 10.79.0.2
// @needs docker
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { run } from "../../../scripts/steps.mjs";
import { EngineHost } from "../containers/engine-hosts.ts";
import { Machine } from "../oracle/machine.ts";
import { dockerPackages } from "../oracle/packages.ts";
import { OracleLab } from "../oracle/world.ts";

export const STATE_DIR = "/srv/weft";
export const SOCKET = "/run/weft/weft.sock";
const PLUGIN = "/run/docker/plugins/weft.sock";
export const ADDRESSES = { host: "10.78.0.1", spare: "10.78.0.4", manager: "10.79.0.1", worker: "10.79.0.2" } as const;
/** The spare machine is a static peer of the host, with one address for each kind of key file. */
export const KEY_FILES = { "plain.key": ADDRESSES.spare, "handshake.key": "10.78.0.6" } as const;
/** The encrypted overlay of these peers. */
export const SECRET_NETWORK =
  "-d overlay --opt encrypted --subnet 10.93.0.0/24 -o com.docker.network.driver.overlay.vxlanid_list=5003 secret";

export type Role = keyof typeof ADDRESSES;
const ROLES = Object.keys(ADDRESSES) as Role[];

/** Takes the machine's number, its address and the number of the boot. */
const SETUP = `mount -t tmpfs weft-test /srv
  touch /srv/given
  unshare --net=/srv/given true
  printf '%032d\\n' "$1" > /etc/machine-id
  printf '00000000-0000-0000-0000-%012d\\n' "$3" > /srv/boot-id
  mount --bind /srv/boot-id /proc/sys/kernel/random/boot_id
  if [ -d /sys/class/dmi ]; then mount -t tmpfs weft-test /sys/class/dmi; fi
  ip address add "$2/24" dev up0`;

export class StoredHost extends EngineHost {
  get log(): string {
    return readFileSync(join(this.machine.lab.folder, `weft-${this.machine.short}.log`), "utf8");
  }

  /** The machine's `/`, as other processes see it. */
  get root(): string {
    return `/proc/${this.machine.init}/root`;
  }

  /** `underlayAddress`: for a host with static peers. */
  async startWeft(underlayAddress = this.machine.short === "host" ? this.address : ""): Promise<void> {
    const options = ["--state-dir", STATE_DIR, "--node-name", this.machine.short, "--set", `docker.plugin=${PLUGIN}`];
    await this.serveWeft(underlayAddress === "" ? options : [...options, "--underlay-address", underlayAddress]);
  }

  /** Runs a `weft` command whose arguments contain no spaces. */
  do(line: string): Promise<string> {
    return this.weft(...line.trim().split(/\s+/));
  }
}

export type StoredHosts = Readonly<Record<Role, StoredHost>> & { readonly lab: OracleLab };

async function connect(lab: OracleLab, name: string, first: Role, second: Role): Promise<void> {
  const namespaceOf = (role: Role): string => `${lab.name}-${role}`;
  await run(["ip", "-n", namespaceOf(first), "link", "add", name, "type", "veth", "peer", "name", name, "netns", namespaceOf(second)]);
  for (const role of [first, second]) {
    const mac = `02:00:00:00:0${ROLES.indexOf(role)}:0${name.at(-1)}`;
    await run(["ip", "-n", namespaceOf(role), "link", "set", name, "address", mac, "up"]);
  }
}

/** Starts the machines, but no daemon. The caller tears the lab down. */
export async function storedHosts(program: string, boot: "first" | "second"): Promise<StoredHosts> {
  await dockerPackages();
  const lab = new OracleLab(`weft-t${process.pid}-stored`);
  lab.claim();
  try {
    lab.machines = ROLES.map((role) => new Machine(lab, role));
    await Promise.all(lab.machines.map((machine) => machine.start()));
    const hosts = Object.fromEntries(ROLES.map((role, at) => [role, new StoredHost(lab.machines[at]!, ADDRESSES[role])]));
    await connect(lab, "up0", "host", "spare");
    await connect(lab, "up1", "host", "spare");
    await connect(lab, "up0", "manager", "worker");
    for (const [at, role] of ROLES.entries()) {
      hosts[role]!.program = program;
      await hosts[role]!.shell(SETUP, String(at + 1), ADDRESSES[role], boot === "first" ? "1" : "2");
    }
    await hosts.spare!.shell('ip address add "$1/24" dev up0', KEY_FILES["handshake.key"]);
    return { ...(hosts as Record<Role, StoredHost>), lab };
  } catch (error) {
    await lab.tearDown();
    throw error;
  }
}
