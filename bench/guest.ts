// A virtual machine for measurements: Debian's kernel by emulation, with this machine's programs. It takes one command at a time.
import { mkdirSync } from "node:fs";
import { StepError } from "../scripts/steps.mjs";
import { BARE, guestArguments } from "../test/support/machines/guest-boot.ts";
import { type Open, open } from "./child.ts";

export class Guest {
  readonly qemu: Open;
  commands = 0;
  /** The command's output so far. */
  lines: string[] = [];

  constructor(qemu: Open) {
    this.qemu = qemu;
    qemu.onLine((line) => this.lines.push(line));
  }

  /**
   * @param folder for the files needed to boot
   * @param network QEMU's arguments for its NIC
   * @param launcher a program that starts QEMU
   */
  static async boot(namespacePath: string, folder: string, network: string[], launcher: string[] = []): Promise<Guest> {
    mkdirSync(folder, { recursive: true });
    const qemu = open(namespacePath, [...launcher, ...guestArguments(folder), ...network]);
    if ((await qemu.line((line) => line.includes("@@ready"), BARE.bootMs)) === null) throw new StepError("a virtual machine doesn't start");
    return new Guest(qemu);
  }

  /** Returns the command's output. */
  async run(command: string, ms = 30_000): Promise<string> {
    const mark = `@@${++this.commands}`;
    this.lines = [];
    this.qemu.write(`(${command}) 2>&1 </dev/null; echo "${mark} $?"\n`);
    const last = await this.qemu.line((line) => line.startsWith(`${mark} `), ms);
    if (last === null || !last.startsWith(`${mark} 0`))
      throw new StepError(`\`${command}\` fails in a virtual machine`, this.lines.join("\n"));
    return this.lines.join("\n");
  }
}
