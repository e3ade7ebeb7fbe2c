// The tests of what weft-cli does on macOS and Windows, for .github/workflows/laptops.yml. They need only Node and the API's types: no
// addon and no root. macOS also runs the tests of the portable daemon, which need `npm run build` first.
import { defineConfig } from "vitest/config";

/** These expect paths with slashes, modes of files, or the system's ssh with /dev/null. */
const POSIX = ["test/unit/cli/{cluster,keys}.test.ts", "test/unit/remote/host.test.ts"];

export default defineConfig({
  test: {
    include: [
      "test/unit/api/library.test.ts",
      "test/unit/cli/{compose-names,docs,fault-words,if-missing,network,option-groups,policy,route,service}.test.ts",
      "test/unit/cli/template/*.test.ts",
      "test/unit/forward/wire.test.ts",
      "test/unit/remote/marker.test.ts",
      ...(process.platform === "win32" ? [] : [...POSIX, "test/portable/**/*.test.ts"]),
    ],
    setupFiles: ["test/support/vitest/equal-bytes.ts", "test/support/vitest/setup-unit.ts"],
    env: { TZ: "UTC" },
    expect: { poll: { timeout: 10_000, interval: 20 } },
    testTimeout: 90_000,
    hookTimeout: 90_000,
  },
});
