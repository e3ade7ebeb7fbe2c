// Files of host tests share processes, which keep Weft's compiled code and its libraries loaded. Each file still gets its own helpers,
// because they depend on its world, and leaves no program or variable to the next.
import { afterAll, vi } from "vitest";

vi.resetModules();
// Each copy of the helpers adds its hooks for the end of the process.
process.setMaxListeners(0);
const env = { ...process.env };

afterAll(async () => {
  (await import("../hosts.ts")).removeRemains();
  (await import("../folders.ts")).removeFolders();
  for (const name of Object.keys(process.env)) if (!(name in env)) delete process.env[name];
  Object.assign(process.env, env);
});
