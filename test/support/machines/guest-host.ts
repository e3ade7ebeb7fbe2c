// A host with another kernel, in a virtual machine at 10.97.0.2. The other end of its cable is a namespace at 10.97.0.1.
//
// The command line runs outside and reaches the daemon through that cable, because each start of Node takes many seconds under emulation.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "../../../src/base/paths.ts";
import { cli } from "../cli.ts";
import { WEFT } from "../daemon.ts";
import type { Host, Lab, Outcome } from "../hosts.ts";
import { WeftHost } from "../weft-host.ts";
import { BARE, type Platform } from "./guest-boot.ts";
import { KernelGuest, VIRTIO } from "./kernel-guest.ts";
import { BOOT_MS, SLOW_MS } from "./system-guest.ts";

const SOCKET = "/run/weft/api.sock";
const API = "10.97.0.2:7000";
const TO_SOCKET = `${ROOT}/test/support/traffic/to-socket.py`;

export class GuestHost extends WeftHost {
  /** The other end of the cable. */
  readonly host: Host;
  readonly #guest: KernelGuest;
  readonly #socketPath: string;

  constructor(host: Host, guest: KernelGuest, socketPath: string) {
    super();
    this.host = host;
    this.#guest = guest;
    this.#socketPath = socketPath;
  }

  /** Runs shell commands. Unlike `shell`, it can leave programs in the background. */
  readonly run = (commands: string): Promise<string> => this.#guest.run(commands, SLOW_MS);

  execute(argv: readonly string[]): Promise<Outcome> {
    return this.#guest.execute(argv, SLOW_MS);
  }

  cli(args: readonly string[]): Promise<Outcome> {
    return cli(args, { socketPath: this.#socketPath });
  }

  async startWeft(): Promise<void> {
    await this.run(`${WEFT} daemon --state-dir /run/weft --socket ${SOCKET} --node-name old >/run/log 2>&1 & echo $! >/run/pid`);
    await this.run(`read pid </run/pid; until [ -S ${SOCKET} ]; do kill -0 $pid || { cat /run/log; exit 1; }; sleep 2; done`);
    await this.weft("status", "--wait", "5m");
  }

  async killWeft(): Promise<void> {
    await this.run(`kill -9 $(cat /run/pid); flock /run/weft/lock rm ${SOCKET}`);
  }

  /** Creates a sandbox, and returns the prefix for its programs. */
  readonly sandbox = async (name: string, flags: string): Promise<string> => {
    const id = /[0-9a-f]{64}/.exec(await this.weft("sandbox", "create", ...flags.split(" ").filter(Boolean), name))![0];
    return `nsenter --net=/run/weft/netns/${id.slice(0, 12)}`;
  };
}

/** Boots the machine. `nic`: QEMU's name of the device. */
export async function guestHost(lab: Lab, platform: Platform, nic: string = VIRTIO): Promise<GuestHost> {
  const host = await lab.host("v");
  const machine = { ...BARE, platform, modules: "system-modules", memoryMb: 1024, bootMs: BOOT_MS };
  const guest = await KernelGuest.start(lab, host, "up0", machine, nic);
  guest.raisePriority();
  const run = (command: string): Promise<string> => guest.run(command, SLOW_MS);
  await host.ip("address add 10.97.0.1/24 dev up0");
  if (nic !== VIRTIO) await run(`${platform.folder}/busybox insmod ${platform.folder}/nic-modules/*-${nic}.ko`);
  await run("ip address add 10.97.0.2/24 dev eth0; ip link set eth0 up; mkdir /run/weft");
  // As on a wire: QEMU's e1000e doesn't finish the checksums inside a tunnel. QEMU turns the offload on when the NIC comes up.
  if (nic !== VIRTIO) await host.ethtool("up0", { tx: "off" });

  const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  const socketPath = join(folder, "api.sock");
  await lab.background(host, ["python3", TO_SOCKET, socketPath, API]).until(/ready/);
  await run(`python3 -I -S ${TO_SOCKET} ${API} ${SOCKET} >/run/forwarded 2>&1 &`);
  return new GuestHost(host, guest, socketPath);
}
