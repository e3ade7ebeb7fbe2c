// Builds the programs of the package weft-caddy. Caddy is its makers' source with the options of their releases, and with the
// patches in packaging/caddy. Each says why it is needed, which test proves it, and whether upstream has it. weft-acme is packaging/acme,
// whose go.sum pins lego. Both are built with the same options, so Go's library is only compiled once.
//
// No registry of the build keeps a new enough program: Debian deletes those of testing and backports with the next upload. Go modules stay.
// Two hashes fix every byte of the result: that of Caddy's module, whose go.sum names all others, and that of Go's compiler, which is a
// module, too. The machine's Go only downloads these, so Debian 12's will do. The program is static, and needs no C library.
import { createHash } from "node:crypto";
import { copyFileSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { licenseTexts } from "../licenses.mjs";
import { makeOnce } from "../make-once.mjs";
import { onPath } from "../on-path.mjs";
import { debianPackages } from "../setup.ts";
import { ROOT, run, StepError } from "../steps.mjs";
import { CACHE } from "./inputs.ts";

/** `go mod download -json MODULE@VERSION` prints the hashes, as "Sum". */
export const CADDY = {
  module: "github.com/caddyserver/caddy/v2",
  version: "2.11.9",
  sum: "h1:bhZtcRKQOq0fuLvEgCdPYvUxXyGn9kzjG4lh2332DTE=",
};
export const GO = {
  version: "1.27.5",
  sums: { amd64: "h1:sPYjVmg/vHAi/rEghTfQ5CSKqd8QbAv6L5gH4KGPkms=", arm64: "h1:xqtd9UKflCdYzddKKf91/hK230lMTqlPHPimV/aLMlw=" },
};
export const BUILD_TAGS = "nobadger,nomysql,nopgx";
export const ACME_SOURCE = "packaging/acme";
export const PATCHES = "packaging/caddy";
/** What `caddy version` prints. The daemon tells by its end that request headers are kept (src/doors/process/caddy.ts). */
export const CADDY_VERSION = `${CADDY.version}-weft`;
const OWN_ARCHITECTURE = process.arch === "arm64" ? "arm64" : "amd64";

/**
 * Returns the paths of a folder's files, sorted by name.
 * @param folder below ROOT
 */
const filesIn = (folder: string) =>
  readdirSync(join(ROOT, folder))
    .sort()
    .map((name) => join(ROOT, folder, name));

/**
 * Downloads a module, and returns its folder.
 * @param module with its version
 */
export async function download(module: string, sum: string) {
  const output = await run(["go", "mod", "download", "-json", module], { cwd: "/", env: { GOFLAGS: "" } });
  const { Dir, Sum } = JSON.parse(output.slice(output.indexOf("{")));
  if (Sum !== sum) throw new StepError(`${module} has the hash ${Sum}, but scripts/release/caddy.ts names ${sum}: check GOPROXY`);
  return Dir as string;
}

/** Copies the compiler to `folder`. A module has no executable files and no inner go.mod, so this restores both. */
async function unpackGo(folder: string) {
  const module = await download(`golang.org/toolchain@v0.0.1-go${GO.version}.linux-${OWN_ARCHITECTURE}`, GO.sums[OWN_ARCHITECTURE]);
  await run(["cp", "-R", "--no-preserve=mode", module, folder]);
  await run(["chmod", "-R", "+x", join(folder, "bin"), join(folder, "pkg/tool")]);
  for (const path of readdirSync(folder, { recursive: true, encoding: "utf8" }))
    if (path.endsWith("/_go.mod")) copyFileSync(join(folder, path), join(folder, dirname(path), "go.mod"));
}

/** Copies Caddy's source to `folder`, and applies the patches. */
async function unpackCaddy(folder: string) {
  await run(["cp", "-R", "--no-preserve=mode", await download(`${CADDY.module}@v${CADDY.version}`, CADDY.sum), folder]);
  // Without fuzz, a patch fails if a new version of Caddy has changed the lines around it.
  for (const path of filesIn(PATCHES))
    await run(["patch", "--strip=1", "--fuzz=0", "--forward", "--batch", "--input", path], { cwd: folder });
}

async function build(made: string, architecture: "amd64" | "arm64") {
  if (!onPath("go")) await debianPackages({ "golang-go": "go" });
  if (!onPath("patch")) await debianPackages({ patch: "patch" });
  const root = join(made, "go");
  await unpackGo(root);
  const source = join(made, "source");
  await unpackCaddy(source);
  // The machine's settings of Go mustn't change the result.
  const env = {
    ...{ GOROOT: root, GOTOOLCHAIN: "local", GOWORK: "off", GOFLAGS: `-mod=readonly -trimpath -tags=${BUILD_TAGS}` },
    ...{ CGO_ENABLED: "0", GOOS: "linux", GOARCH: architecture, GOAMD64: "v1", GOARM64: "v8.0", GOEXPERIMENT: "", GOFIPS140: "off" },
  };
  const go = (cwd: string, ...argv: string[]) => run([join(root, "bin/go"), ...argv], { cwd, env });
  const linking = `-s -w -X ${CADDY.module}.CustomVersion=v${CADDY_VERSION}`;
  await go(source, "build", "-buildvcs=false", "-ldflags", linking, "-o", join(made, "caddy"), "./cmd/caddy");
  await go(join(ROOT, ACME_SOURCE), "build", "-buildvcs=false", "-ldflags", "-s -w", "-o", join(made, "weft-acme"), ".");

  const format = "{{with .Module}}{{if not .Main}}module\t{{.Path}}\t{{.Version}}\t{{.Dir}}{{end}}{{end}}";
  const list = ["list", "-buildvcs=false", "-deps", "-f", format];
  const listed = `${await go(source, ...list, "./cmd/caddy")}\n${await go(join(ROOT, ACME_SOURCE), ...list, ".")}`;
  const lines = new Set(listed.match(/^module\t.*/gm));
  const modules = [
    { name: CADDY.module, version: `v${CADDY.version}`, folder: source },
    { name: "stdlib", version: GO.version, folder: root },
    ...[...lines].map((line) => line.split("\t")).map(([, name = "", version = "", folder = ""]) => ({ name, version, folder })),
  ];
  writeFileSync(join(made, "LICENSES"), licenseTexts(modules.map((one) => ({ ...one, license: "a Go module" }))));
  writeFileSync(join(made, "modules.json"), JSON.stringify(modules.map(({ name, version }) => ({ name, version }))));
  for (const folder of [root, source]) rmSync(folder, { recursive: true });
}

/**
 * Returns a folder with the programs `caddy` and `weft-acme`, the LICENSES of all that they contain, and their list in modules.json. Builds
 * it unless that was done.
 */
export function caddyFor(architecture: "amd64" | "arm64") {
  const hash = createHash("sha256").update(readFileSync(import.meta.filename));
  for (const path of [ACME_SOURCE, PATCHES].flatMap(filesIn)) hash.update(readFileSync(path));
  const recipe = hash.digest("hex");
  return makeOnce(join(CACHE, `caddy-${architecture}-${recipe.slice(0, 16)}`), (made) => build(made, architecture));
}
