// A host that runs Debian's kernel instead of this machine's, which may lack or forbid something: a virtual machine by emulation, without
// /dev/kvm. Its NIC is a TAP in a namespace of the test, so the namespace and the machine are two hosts on one link, or whatever the
// test gives it. It has this machine's files, read-only, by 9p, so it can run the same programs.
//
// in   build/guest: vmlinuz, modules and busybox, from test/support/machines/guest-kernel.ts
// out  a shell on its serial line: takes one command at a time, and returns what it printed
//
// It boots in three seconds if the processor has nothing else to do.
// @needs kernel partner:qemu
import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Background, Host, Lab, Outcome } from "../hosts.ts";
import { withPartner } from "../packages/partners.ts";
import { BARE, guestArguments, type Machine } from "./guest-boot.ts";

export type { Machine } from "./guest-boot.ts";

export const VIRTIO = "virtio-net-pci";
const COMMAND_MS = 60_000;
const DAEMON_NICE = "-15";
/** Unpacked here, because a test's setup has a time limit. */
const WITH_QEMU = await withPartner("qemu");

export class KernelGuest {
  readonly #qemu: Background;
  #commands = 0;

  private constructor(qemu: Background) {
    this.#qemu = qemu;
  }

  /** `host` gets an interface `interfaceName`, which is up and connected to the machine's eth0. */
  static async start(lab: Lab, host: Host, interfaceName: string, machine = BARE, nic: string = VIRTIO): Promise<KernelGuest> {
    await host.ip(`tuntap add ${interfaceName} mode tap vnet_hdr\nlink set ${interfaceName} up`);
    const network = [
      ...["-netdev", `tap,id=n,ifname=${interfaceName},script=no,downscript=no,vhost=off`],
      ...["-device", `${nic},netdev=n,romfile=`],
    ];
    return await KernelGuest.boot(lab, host, network, machine);
  }

  /** `network`: QEMU's arguments for the NICs. */
  static async boot(lab: Lab, host: Host, network: readonly string[], machine: Machine = BARE): Promise<KernelGuest> {
    const folder = mkdtempSync(join(tmpdir(), "weft-t"));
    lab.defer(() => rmSync(folder, { recursive: true }));
    const qemu = lab.background(host, [...WITH_QEMU, ...guestArguments(folder, machine), ...network]);
    await qemu.until(/@@ready/, machine.bootMs);
    const broken = /@@broken .*/.exec(qemu.stdout);
    if (broken !== null) throw new Error(`the guest lacks something: ${qemu.stdout}`);
    return new KernelGuest(qemu);
  }

  /**
   * Gives the machine the CPU weight of a daemon (native/src/daemon/priority.rs). Otherwise the daemons of other tests leave it so little
   * time that a daemon inside it misses its own deadlines.
   */
  raisePriority(): void {
    const { pid } = this.#qemu;
    execFileSync("renice", ["--priority", DAEMON_NICE, "--pgrp", String(pid)]);
    if (existsSync(`/proc/${pid}/autogroup`)) writeFileSync(`/proc/${pid}/autogroup`, DAEMON_NICE);
  }

  /** Kills the machine, like a power cut. */
  async end(): Promise<void> {
    await this.#qemu.end("SIGKILL");
  }

  /**
   * Runs shell commands like `sh -e`, and rejects if one fails. Start background programs with a trailing ` &`. Only one call may run at a
   * time.
   */
  async run(commands: string, timeoutMs: number = COMMAND_MS): Promise<string> {
    const mark = `@@${++this.#commands}`;
    const before = this.#qemu.stdout.length;
    this.#qemu.child.stdin!.write(`(set -e; ${commands}\n) 2>&1 </dev/null; echo "${mark} $?"\n`);
    const match = await this.#qemu.until(new RegExp(`${mark} (\\d+)`), timeoutMs);
    const text = this.#qemu.stdout.slice(before, match.index);
    if (match[1] !== "0") throw new Error(`in the guest \`${commands}\` ended with ${match[1]}:\n${text}`);
    return text;
  }

  /** Runs a program that may fail. The serial line has one stream, so the error output waits in a file. */
  async execute(argv: readonly string[], timeoutMs: number): Promise<Outcome> {
    const quoted = argv.map((word) => `'${word.replaceAll("'", "'\\''")}'`).join(" ");
    const text = await this.run(`set +e; ${quoted} 2>/run/stderr; echo "@@exit $?"; cat /run/stderr`, timeoutMs);
    const [stdout = "", code, stderr = ""] = text.split(/@@exit (\d+)\r?\n/);
    return { code: Number(code), stdout, stderr };
  }
}
