// Explains why a WebAssembly memory can't be created. V8 reserves up to 10 GB of address space around each, so that it needs no bounds
// checks. That costs no RAM, but it counts for `ulimit -v`. Only a flag at the start of the process turns it off.
import { WeftError } from "./errors.ts";
import { readText } from "./read-text.ts";

const FLAG = "--disable-wasm-trap-handler";

/** Null: the process has no limit, or the system doesn't tell it. */
export function addressSpaceLimitBytes(): number | null {
  const [, soft] = /^Max address space\s+(\d+)/m.exec(readText("/proc/self/limits") ?? "") ?? [];
  return soft === undefined ? null : Number(soft);
}

export class OutOfMemory extends WeftError {
  /** The two halves of the message. */
  readonly shortage: string;
  readonly advice: string;

  /** `cause`: V8's RangeError. */
  constructor(cause: unknown) {
    const limitBytes = addressSpaceLimitBytes();
    const hasFlag = [...process.execArgv, process.env.NODE_OPTIONS].join(" ").includes(FLAG);
    const need = hasFlag ? "WebAssembly needs more" : "WebAssembly reserves up to 10 GB for each host, program and gateway";
    const limit =
      limitBytes === null
        ? "the system gives this process no more"
        : `this process may have ${(limitBytes / 2 ** 30).toFixed(1)} GB (ulimit -v)`;
    const shortage = `out of ${limitBytes === null ? "memory or " : ""}address space: ${need}, and ${limit}`;
    const raise = limitBytes === null ? "free some memory, or raise its limit (ulimit -d)" : "raise that limit";
    const advice = hasFlag ? raise : `${raise}, or start Node with ${FLAG}`;
    super("RESOURCE_EXHAUSTED", `${shortage}, so ${advice}`, { cause });
    this.shortage = shortage;
    this.advice = advice;
  }
}
