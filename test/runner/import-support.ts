// Loads modules of test/support for scripts and benchmarks. They are TypeScript, and some builds of Node can't strip types.
import { ROOT } from "../../scripts/steps.mjs";

/** Returns the modules in the order of their file names. They share what they import. */
export async function importSupport(...files: string[]) {
  const { createViteServer } = await import("vitest/node");
  const server = { middlewareMode: true, ws: false as const, watch: null };
  const vite = await createViteServer({ root: ROOT, configFile: false, logLevel: "silent", server, optimizeDeps: { noDiscovery: true } });
  try {
    const modules = [];
    for (const file of files) modules.push(await vite.ssrLoadModule(`/test/support/${file}`));
    return modules;
  } finally {
    await vite.close();
  }
}
