// How the tests' own programs in C are compiled. They are C23, and must also build with the GCC of Debian 12 and Ubuntu 24.04, which
// know that standard only by the name of its draft.
import { spawnSync } from "node:child_process";

/** Returns the start of a command that compiles C23. */
export function c23Compiler(program = "cc"): [program: string, standard: string] {
  const knowsName = spawnSync(program, ["-std=gnu23", "-E", "-"], { input: "" }).status === 0;
  return [program, knowsName ? "-std=gnu23" : "-std=gnu2x"];
}
