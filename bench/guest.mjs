// A virtual machine for measurements: Debian's kernel by emulation, with this machine's programs. It takes one command at a time.
import { mkdirSync } from "node:fs";
import { BARE, guestArguments } from "../scripts/guest-boot.mjs";
import { StepError } from "../scripts/steps.mjs";
import { open } from "./child.mjs";

export class Guest {
  /** @param {import("./child.mjs").Open} qemu */
  constructor(qemu) {
    this.qemu = qemu;
    this.commands = 0;
    /** The command's output so far. @type {string[]} */
    this.lines = [];
    qemu.onLine((line) => this.lines.push(line));
  }

  /**
   * @param {string} namespacePath
   * @param {string} folder for the files needed to boot
   * @param {string[]} network QEMU's arguments for its NIC
   * @param {string[]} [launcher] a program that starts QEMU
   */
  static async boot(namespacePath, folder, network, launcher = []) {
    mkdirSync(folder, { recursive: true });
    const qemu = open(namespacePath, [...launcher, ...guestArguments(folder), ...network]);
    if ((await qemu.line((line) => line.includes("@@ready"), BARE.bootMs)) === null) throw new StepError("a virtual machine doesn't start");
    return new Guest(qemu);
  }

  /** Returns the command's output. @param {string} command @param {number} [ms] */
  async run(command, ms = 30_000) {
    const mark = `@@${++this.commands}`;
    this.lines = [];
    this.qemu.write(`(${command}) 2>&1 </dev/null; echo "${mark} $?"\n`);
    const last = await this.qemu.line((line) => line.startsWith(`${mark} `), ms);
    if (last === null || !last.startsWith(`${mark} 0`))
      throw new StepError(`\`${command}\` fails in a virtual machine`, this.lines.join("\n"));
    return this.lines.join("\n");
  }
}
