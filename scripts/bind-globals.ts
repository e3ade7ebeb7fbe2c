// Makes the library's bundle independent of the app's globals. src/portable/globals/bindings.ts goes in front of it, and all other code
// gets its timers, clocks and connections from there.
import { join } from "node:path";
import { rolldown } from "rolldown";
import { ROOT } from "./steps.mjs";

const GLOBALS = "setTimeout, clearTimeout, setInterval, clearInterval, setImmediate, clearImmediate, queueMicrotask, Date, performance";
const MODULES = /\brequire\("(?:node:)?(timers|timers\/promises|net|tls)"\)/g;
const OF_PROCESS = /(?<![\w$.])process\.(nextTick|hrtime)\b/g;

/**
 * Returns the bundle with its own bindings.
 * @param code CommonJS
 */
export async function bindGlobals(code: string): Promise<string> {
  const bindings = await rolldown({ input: join(ROOT, "src/portable/globals/bindings.ts"), platform: "node", logLevel: "warn" });
  const { output } = await bindings.generate({ format: "cjs", comments: { jsdoc: false } });
  return [
    "const weftBindings = {};",
    `(function (exports) {\n${output[0].code}\n})(weftBindings);`,
    `const { ${GLOBALS} } = weftBindings.globals;`,
    code.replaceAll(MODULES, 'weftBindings.modules["$1"]').replaceAll(OF_PROCESS, "weftBindings.$1"),
  ].join("\n");
}
