// Programs that esbuild, Vite and Next.js have built, with the installed tarball. They run if weft is external, and otherwise say so.
// @reads docs/bundlers.md
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { beforeAll, describe, expect, it, onTestFinished, vi } from "vitest";
import { VERSION } from "../../src/config/defaults.ts";
import { temporaryFolder } from "../support/folders.ts";
import { codeFor, WebProject } from "../support/packages/web-project.ts";

vi.setConfig({ testTimeout: 600_000, hookTimeout: 600_000 });

const MAKE_EXTERNAL = /Error: a bundler has copied the package weft .*make "weft" external/;
const WORKS = `hello from ${VERSION}, with a commit, and with reflection`;

/** Uses each file of the library: both modules of WebAssembly, LMDB with its worker, the commit, and the files for gRPC's reflection. */
const LAB = `
import http from "node:http";
import http2 from "node:http2";
import net from "node:net";
import { startHost } from "weft";

async function listServices(socket) {
  const session = http2.connect("http://localhost", { createConnection: () => net.connect(socket) });
  const call = session.request({
    ":method": "POST",
    ":path": "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    "content-type": "application/grpc",
    te: "trailers",
  });
  call.end(Buffer.from("00000000033a012a", "hex"));
  const answer = Buffer.concat(await call.toArray());
  session.close();
  return answer.toString();
}

export async function lab() {
  const host = await startHost({ stateDir: process.env.STATE_DIR, settings: { resolvConf: "/dev/null" } });
  try {
    await host.network.create({ name: "lab", internal: true });
    const web = await host.createProgram({ name: "web", network: "lab" });
    web.listen(80, http.createServer((request, response) => response.end("hello")));
    const app = await host.createProgram({ network: "lab" });
    const text = await (await app.fetch("http://web/")).text();
    const { version, gitCommit } = await host.node.version();
    const reflects = (await listServices(host.socket)).includes("weft.v1.NetworkService");
    return \`\${text} from \${version}, \${gitCommit ? "with" : "without"} a commit, and \${reflects ? "with" : "without"} reflection\`;
  } finally {
    await host.close();
  }
}`;

let project: WebProject;

beforeAll(async () => {
  project = await WebProject.create();
  project.write("lab.mjs", LAB);
  project.write("main.mjs", 'import { lab } from "./lab.mjs";\nlab().then(console.log);');
  project.write("app/route.js", 'import { lab } from "../lab.mjs";\nexport const GET = async () => new Response(await lab());');
});

/** Returns all that a built program prints. */
function outputOf(file: string): string {
  const how = { cwd: project.path, env: { STATE_DIR: temporaryFolder() }, encoding: "utf8", timeout: 120_000 } as const;
  const { stdout, stderr } = spawnSync(process.execPath, [file], how);
  return (stdout + stderr).trim();
}

describe.each([
  ["cjs", "dist/main.cjs"],
  ["esm", "dist/main.mjs"],
])("esbuild's format %s", (format, file) => {
  const BUILD = ["esbuild", "main.mjs", "--bundle", "--platform=node", `--format=${format}`, `--outfile=${file}`];

  it("runs with weft as an external package", async () => {
    await project.tool([...BUILD, "--external:weft"]);
    expect(outputOf(file)).toBe(WORKS);
  });

  it("says to make it external", async () => {
    await project.tool(BUILD);
    expect(outputOf(file)).toMatch(MAKE_EXTERNAL);
  });
});

describe("Vite", () => {
  async function outputWith(settings: string): Promise<string> {
    project.write("vite.config.mjs", settings);
    await project.tool(["vite", "build", "--ssr", "main.mjs"]);
    return outputOf("dist/main.mjs");
  }

  it("runs without settings, and with those of the manual", async () => {
    expect(await outputWith("export default {};")).toBe(WORKS);
    expect(await outputWith(codeFor("Vite")[0]!)).toBe(WORKS);
  });

  it("says to make weft external", async () => {
    expect(await outputWith("export default { ssr: { noExternal: true } };")).toMatch(MAKE_EXTERNAL);
  });
});

/** Next.js takes the port 0 for its default, 3000. */
async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}

/** Starts a standalone server, and returns the page at its root. */
async function pageOf(folder: string): Promise<string> {
  const port = await freePort();
  const env = { HOSTNAME: "127.0.0.1", PORT: String(port), STATE_DIR: temporaryFolder() };
  const server = spawn(process.execPath, ["server.js"], { cwd: folder, env, stdio: ["ignore", "pipe", "inherit"] });
  const ended = once(server, "exit");
  onTestFinished(async () => {
    server.kill("SIGKILL");
    await ended;
  });
  for await (const text of server.stdout.iterator({ destroyOnReturn: false })) if (String(text).includes("Ready")) break;
  return await (await fetch(`http://127.0.0.1:${port}/`)).text();
}

describe.each(["turbopack", "webpack"])("Next.js with %s", (bundler) => {
  it("has all files of the library in its standalone output, but not the daemon", async () => {
    project.write("next.config.mjs", codeFor("Next.js")[0]!);
    expect(await project.tool(["next", "build", `--${bundler}`])).not.toMatch(/warning/i);
    const deployed = join(temporaryFolder(), "app");
    project.deploy(deployed);
    expect(await pageOf(deployed)).toBe(WORKS);
    const built = (folder: string, name: string): string[] => readdirSync(join(folder, "node_modules/weft/build", name));
    expect(built(deployed, "lmdb-addons")).toEqual(built(project.path, "lmdb-addons"));
    expect(built(deployed, ".")).not.toContain("weft-daemon.cjs");
  });

  it("says to make weft external", async () => {
    project.write("next.config.mjs", "export default {};");
    await expect(project.tool(["next", "build", `--${bundler}`])).rejects.toThrow(MAKE_EXTERNAL);
  });
});
