// Checks that a package has the TCP module.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";

/** `folder`: the package's top folder, which contains build/. */
export function expectTcpModule(folder: string): void {
  const module = new WebAssembly.Module(readFileSync(join(folder, "build/wasm/tcp.wasm")));
  expect(WebAssembly.Module.exports(module).map(({ name }) => name)).toContain("transmit");
  expect(readFileSync(join(folder, "build/LICENSES.tcp"), "utf8")).toMatch(/^smoltcp \S+: 0BSD$/m);
  expect(readFileSync(join(folder, "build/weft.cdx.json"), "utf8")).toContain("pkg:cargo/smoltcp@");
}
