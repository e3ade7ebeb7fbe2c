// Whether this CPU can run the engine, which uses WebAssembly's SIMD instructions. On amd64, V8 needs SSE4.1 for these, and QEMU's CPU
// types kvm64 and qemu64 lack it. V8 is asked instead of /proc/cpuinfo, which describes another CPU under an emulator.
import { type Phrase, remedy, say } from "./phrase.ts";

/** `(module (func (result v128) (i8x16.splat (i32.const 0))))` */
const WITH_SIMD = "0061736d010000000105016000017b030201000a080106004100fd0f0b";

/** Returns why the daemon can't start on this CPU, with the remedy. Null: it can. packaging/install.sh has the same advice. */
export function whyCpuIsTooOld(): Phrase | null {
  // With --jitless, Node has no WebAssembly at all, which says nothing about the CPU.
  if (process.arch !== "x64" || typeof WebAssembly === "undefined" || WebAssembly.validate(Buffer.from(WITH_SIMD, "hex"))) return null;
  const advice = remedy`set the VM's CPU type to \`host\` or \`x86-64-v2-AES\` (on Proxmox: Hardware, Processors, Type), then shut the VM down and start it again`;
  return say`the daemon can't start, because this CPU lacks SSE4.1: ${advice}`;
}
