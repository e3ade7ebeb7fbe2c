// For a daemon that is started with NODE_OPTIONS=--require of this file: simulates a kernel before 6.17, which can't switch on IPv6
// forwarding for a single interface.
const fs = require("node:fs");
const { syncBuiltinESMExports } = require("node:module");

for (const name of /** @type {const} */ (["readFileSync", "writeFileSync"])) {
  const real = /** @type {(...values: unknown[]) => unknown} */ (fs[name]);
  Object.assign(fs, {
    [name]: (/** @type {unknown[]} */ ...values) => {
      if (!String(values[0]).endsWith("/force_forwarding")) return real(...values);
      throw Object.assign(new Error("ENOENT: no such file or directory"), { code: "ENOENT" });
    },
  });
}
syncBuiltinESMExports();
