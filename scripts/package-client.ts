// Packs weft-cli: the command line and the client library, for any system that has Node. It has no daemon, no addon, no dependency and no
// install script. Equal builds give equal bytes, because npm gives all files the same time and owner.
import { chmodSync, cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { ROOT, run } from "./steps.mjs";

/** Copied as they are. A build without git has no commit.json. */
const FILES = [
  "LICENSE",
  "bin/node-version.cjs",
  "bin/start.cjs",
  "bin/weft.cjs",
  "docs",
  "proto",
  "examples/api/vitest",
  "examples/api/testcontainers",
  "build/weft.cjs",
  "build/map.html",
  "build/client",
  "build/commit.json",
];

const README = `# weft-cli

The \`weft\` command and a typed client library for Linux, macOS and Windows. Both use the daemon of a
Linux host that your \`ssh\` reaches.

\`\`\`sh
weft -H db-1 service ls
\`\`\`

\`\`\`ts
import { connect } from "weft-cli";

const weft = await connect({ host: "db-1" });
console.log(await weft.service.list());
weft.close();
\`\`\`

See [docs/cli.md](docs/cli.md#another-host) and [docs/api.md](docs/api.md). The licences of the
bundled packages are in build/client/LICENSES.
`;

function description() {
  const { version, license, engines } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
  const forImport = { types: "./build/client/index.d.mts", default: "./build/client/index.mjs" };
  const forRequire = { types: "./build/client/index.d.cts", default: "./build/client/index.entry.cjs" };
  return {
    ...{
      name: "weft-cli",
      version,
      description: "Weft's command line and typed client library, for Linux, macOS and Windows",
      license,
      engines,
    },
    bin: { weft: "bin/weft.cjs" },
    exports: { ".": { import: forImport, require: forRequire }, "./package.json": "./package.json" },
    // For tools that don't read `exports`.
    main: forRequire.default,
    types: forRequire.types,
  };
}

/** Returns the name of the tarball in `output`. */
export async function makeClientTarball(output: string) {
  const folder = mkdtempSync(join(output, "client-"));
  const write = (path: string, text: string) => {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  };
  try {
    const { version } = description();
    for (const path of FILES.filter((one) => one !== "build/commit.json" || existsSync(join(ROOT, one))))
      cpSync(join(ROOT, path), join(folder, path), { recursive: true });
    write("package.json", `${JSON.stringify(description(), null, 2)}\n`);
    write("README.md", README);
    await run(["chmod", "-R", "u=rwX,go=rX", folder]);
    chmodSync(join(folder, "bin/weft.cjs"), 0o755);
    await run(["npm", "pack", "--ignore-scripts", "--pack-destination", output, folder]);
    return `weft-cli-${version}.tgz`;
  } finally {
    rmSync(folder, { recursive: true });
  }
}
