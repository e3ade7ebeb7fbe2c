// The tarballs under Wine, installed from cmd by the commands of docs/install.md, and started through the managers' shims.
// @needs tcp
import { basename, join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { makeTarball } from "../../scripts/package.ts";
import { makeClientTarball } from "../../scripts/package-client.ts";
import { lmdbAddons } from "../../scripts/release/inputs.ts";
import { VERSION } from "../../src/config/defaults.ts";
import { temporaryFolder } from "../support/folders.ts";
import { Lab } from "../support/hosts.ts";
import { LIBRARY_PROGRAM, printedCommands } from "../support/packages/managed-project.ts";
import { packageManagers } from "../support/packages/package-managers.ts";
import { PROFILE, WindowsMachine, WORK } from "../support/windows/windows-machine.ts";

const TIMEOUT_MS = 600_000;
const SHIM = "node_modules\\.bin\\weft.cmd";
/** Wine adds WINEPATH to PATH. */
const ENV = { WINEPATH: `C:\\Program Files\\nodejs;${WORK}\\tools`, YARN_ENABLE_TELEMETRY: "0" };

const folder = temporaryFolder();
let tarball: string;
let clientTarball: string;

beforeAll(async () => {
  tarball = await makeTarball(folder, await lmdbAddons());
  clientTarball = await makeClientTarball(folder);
}, TIMEOUT_MS);

describe.each([
  { manager: "npm", weft: [SHIM], node: ["node"] },
  { manager: "pnpm", weft: ["quietly", SHIM], node: ["node"] },
  { manager: "yarn", weft: ["yarn", "weft"], node: ["yarn", "node"] },
] as const)("$manager", { timeout: TIMEOUT_MS }, ({ manager, weft, node }) => {
  const lab = new Lab();
  let windows: WindowsMachine;

  beforeAll(async () => {
    windows = await WindowsMachine.start(lab, await lab.host(manager));
    const managers = await packageManagers();
    for (const program of [managers["pnpm.exe"], managers.yarn]) windows.copy(program, `tools\\${basename(program)}`);
    windows.write("tools\\yarn.cmd", '@node "%~dp0yarn.js" %*\r\n');
    // Wine's cmd prints the lines in the `@IF` of pnpm's shims.
    windows.write("tools\\quietly.cmd", "@echo off\r\n%*\r\n");
  }, TIMEOUT_MS);
  afterAll(() => lab.dispose());

  /** Returns the options for programs in a new project that has the tarball. */
  async function projectWith(file: string) {
    const cwd = `${PROFILE}\\uses-${basename(file, ".tgz")}`;
    const options = { cwd, env: ENV, timeoutMs: TIMEOUT_MS };
    windows.write(`${cwd}\\package.json`, '{ "name": "app", "private": true }\n');
    // pnpm's default layout needs junctions, which don't work under Wine 10.
    if (manager === "pnpm") windows.write(`${cwd}\\pnpm-workspace.yaml`, "nodeLinker: hoisted\n");
    windows.copy(join(folder, file), `${cwd}\\${file}`);
    for (const command of printedCommands("With Node alone", manager)) {
      const words = command.map((word) => word.replace(tarball, file));
      await windows.must(words, options);
    }
    return options;
  }

  it("installs weft, whose command and library run a host", async () => {
    const options = await projectWith(tarball);
    expect(await windows.must([...weft, "--version"], options)).toBe(`${VERSION}\n`);

    const daemon = windows.background([...weft, "daemon", "--portable"], options);
    await windows.must([...weft, "status", "--wait", "60s"], options).catch((error) => {
      throw new Error(`the daemon doesn't answer: ${daemon.stderr}`, { cause: error });
    });
    await windows.must([...weft, "network", "create", "--internal", "lab"], options);
    expect(await windows.must([...weft, "network", "ls"], options)).toContain("lab");

    windows.write(`${options.cwd}\\program.mjs`, LIBRARY_PROGRAM);
    expect(await windows.must([...node, "program.mjs"], options)).toContain("kept");
  });

  it("installs weft-cli, whose command runs", async () => {
    const options = await projectWith(clientTarball);
    expect(await windows.must([...weft, "--version"], options)).toBe(`${VERSION}\n`);
  });
});
