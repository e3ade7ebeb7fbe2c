// Builds the programs of the package weft-caddy. Caddy is its makers' source with the options of their releases, and with the
// changes in `CHANGES`. weft-acme is packaging/acme, whose go.sum pins lego. Both are built with the same options, so Go's library is only
// compiled once.
//
// No registry of the build keeps a new enough program: Debian deletes those of testing and backports with the next upload. Go modules stay.
// Two hashes fix every byte of the result: that of Caddy's module, whose go.sum names all others, and that of Go's compiler, which is a
// module, too. The machine's Go only downloads these, so Debian 12's will do. The program is static, and needs no C library.
import { createHash } from "node:crypto";
import { copyFileSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { licenseTexts } from "../licenses.mjs";
import { makeOnce } from "../make-once.mjs";
import { debianPackages, onPath } from "../setup.mjs";
import { ROOT, run, StepError } from "../steps.mjs";
import { CACHE } from "./inputs.mjs";

/** `go mod download -json MODULE@VERSION` prints the hashes, as "Sum". */
export const CADDY = {
  module: "github.com/caddyserver/caddy/v2",
  version: "2.11.9",
  sum: "h1:bhZtcRKQOq0fuLvEgCdPYvUxXyGn9kzjG4lh2332DTE=",
};
export const GO = {
  version: "1.27.3",
  sums: { amd64: "h1:r0ub+FnqzZxoWm/dSUOI9DcIqYWn/mNYGFJcv7PyBzs=", arm64: "h1:VY4gDzfxOrsM17J2qtgZgiAIsWhp7XWK1jMfE3kXV0s=" },
};
export const BUILD_TAGS = "nobadger,nomysql,nopgx";
export const ACME_SOURCE = "packaging/acme";
/** What `caddy version` prints. The daemon tells by its end that request headers are kept (src/doors/process/caddy.ts). */
export const CADDY_VERSION = `${CADDY.version}-weft`;
const OWN_ARCHITECTURE = process.arch === "arm64" ? "arm64" : "amd64";

const LOGGED_HEADERS = ["User-Agent", "Referer", "Content-Type", "Content-Length", "Content-Encoding", "Accept", "Range", "Origin"];

/** What no configuration of Caddy can do. Each `text` replaces one that the file has once, or `times`, for which `$&` stands. */
const CHANGES = [
  {
    file: "modules/caddyhttp/server.go",
    old: "\tfor k := range r.Header {\n",
    // Caddy removes request headers with _ or . in their names, unless their start up to that character is listed. S3's metadata can have
    // any name. Weft removes all spellings of the headers that it protects (src/doors/routes/headers.ts). That is slow, so the variable tells it
    // when there are no such names.
    text: `\tisPlain := true
\tfor name := range r.Header {
\t\tisPlain = isPlain && !strings.ContainsAny(name, "_.")
\t}
\tSetVar(r.Context(), "plain_names", fmt.Sprint(isPlain))
$&\t\tbreak // Changed for Weft: all headers are kept.\n`,
  },
  {
    file: "internal/logmarshalers.go",
    old: "\tfor key, val := range h.Header {\n",
    // Caddy's filters can only remove the headers that they name, and an application's token may have any name.
    text: `$&\t\tswitch key { // Changed for Weft: only these headers are logged.
\t\tcase ${LOGGED_HEADERS.map((name) => `"${name}"`).join(", ")}:
\t\tdefault:
\t\t\tcontinue
\t\t}\n`,
  },
  {
    file: "modules/caddyhttp/reverseproxy/reverseproxy.go",
    old: '\tdelete(rwHeader, "Server")\n',
    // Go would guess the type of a response that has none, and may turn an uploaded file into a web page. The member's is added later.
    text: '$&\trwHeader["Content-Type"] = nil // Changed for Weft.\n',
  },
  {
    file: "modules/caddyhttp/encode/encode.go",
    old: 'hdr["Content-Type"] = []string{http.DetectContentType(p)}',
    times: 2,
    // The same with compression.
    text: 'hdr["Content-Type"] = nil',
  },
  {
    file: "listeners.go",
    old: "InitialPacketSize: 1200,\n",
    // QUIC would drop a paused upload after 30 seconds. This is the door's idle_timeout.
    text: "$&\t\t\t\tMaxIdleTimeout: 300e9, // Changed for Weft.\n",
  },
  {
    file: "replacer.go",
    old: "func readFileIntoBuffer(filename string, size int) ([]byte, error) {\n",
    // Each request reads which member it goes to (src/doors/routes/kept.ts, `hashedSignText`), which takes a tenth of a busy door's time. Signs
    // that decide who gets in are never cached.
    text: `var recentSigns sync.Map

$&\tif strings.HasPrefix(filename, "signs/kept-") || strings.HasPrefix(filename, "/proc/self/cwd/signs/") { // Changed for Weft.
\t\tread, ok := recentSigns.Load(filename)
\t\tif !ok {
\t\t\tread = sync.OnceValues(func() ([]byte, error) { return os.ReadFile(filename) })
\t\t\trecentSigns.Store(filename, read)
\t\t\ttime.AfterFunc(20*time.Millisecond, func() { recentSigns.Delete(filename) })
\t\t}
\t\treturn read.(func() ([]byte, error))()
\t}\n`,
  },
  {
    file: "modules/caddyhttp/reverseproxy/selectionpolicies.go",
    old: "h := hash(up.String() + s)",
    // The same hash, without an allocation for each of a service's 128 buckets.
    text: "h := xxhash.Sum64(append(append(make([]byte, 0, 128), up.Dial...), s...))",
  },
  {
    file: "modules/caddyhttp/reverseproxy/reverseproxy.go",
    old: "logger := h.logger.With(\n",
    // Each request would be encoded for a line that is rarely logged.
    text: "logger := h.logger.WithLazy(\n",
  },
  {
    file: "replacer.go",
    old: "func NewReplacer() *Replacer {\n\trep := &Replacer{\n\t\tstatic:   make(map[string]any",
    // The proxy sets two dozen values for each request, so the map would grow twice.
    text: "$&, 28",
  },
];

/** Downloads a module, and returns its folder. @param {string} module with its version @param {string} sum */
export async function download(module, sum) {
  const output = await run(["go", "mod", "download", "-json", module], { cwd: "/", env: { GOFLAGS: "" } });
  const { Dir, Sum } = JSON.parse(output.slice(output.indexOf("{")));
  if (Sum !== sum) throw new StepError(`${module} has the hash ${Sum}, but scripts/release/caddy.mjs names ${sum}: check GOPROXY`);
  return /** @type {string} */ (Dir);
}

/** Copies the compiler to `folder`. A module has no executable files and no inner go.mod, so this restores both. @param {string} folder */
async function unpackGo(folder) {
  const module = await download(`golang.org/toolchain@v0.0.1-go${GO.version}.linux-${OWN_ARCHITECTURE}`, GO.sums[OWN_ARCHITECTURE]);
  await run(["cp", "-R", "--no-preserve=mode", module, folder]);
  await run(["chmod", "-R", "+x", join(folder, "bin"), join(folder, "pkg/tool")]);
  for (const path of readdirSync(folder, { recursive: true, encoding: "utf8" }))
    if (path.endsWith("/_go.mod")) copyFileSync(join(folder, path), join(folder, dirname(path), "go.mod"));
}

/** Copies Caddy's source to `folder`, and changes it. @param {string} folder */
async function unpackCaddy(folder) {
  await run(["cp", "-R", "--no-preserve=mode", await download(`${CADDY.module}@v${CADDY.version}`, CADDY.sum), folder]);
  for (const { file, old, text, times = 1 } of CHANGES) {
    const source = readFileSync(join(folder, file), "utf8");
    if (source.split(old).length !== times + 1)
      throw new StepError(`Caddy's ${file} has changed: adapt CHANGES in scripts/release/caddy.mjs`);
    writeFileSync(join(folder, file), source.replaceAll(old, text));
  }
}

/** @param {string} made @param {"amd64" | "arm64"} architecture */
async function build(made, architecture) {
  if (!onPath("go")) await debianPackages({ "golang-go": "go" });
  const root = join(made, "go");
  await unpackGo(root);
  const source = join(made, "source");
  await unpackCaddy(source);
  // The machine's settings of Go mustn't change the result.
  const env = {
    ...{ GOROOT: root, GOTOOLCHAIN: "local", GOWORK: "off", GOFLAGS: `-mod=readonly -trimpath -tags=${BUILD_TAGS}` },
    ...{ CGO_ENABLED: "0", GOOS: "linux", GOARCH: architecture, GOAMD64: "v1", GOARM64: "v8.0", GOEXPERIMENT: "", GOFIPS140: "off" },
  };
  const go = (/** @type {string} */ cwd, /** @type {string[]} */ ...argv) => run([join(root, "bin/go"), ...argv], { cwd, env });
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
 * @param {"amd64" | "arm64"} architecture
 */
export function caddyFor(architecture) {
  const hash = createHash("sha256").update(readFileSync(import.meta.filename));
  for (const name of readdirSync(join(ROOT, ACME_SOURCE)).sort()) hash.update(readFileSync(join(ROOT, ACME_SOURCE, name)));
  const recipe = hash.digest("hex");
  return makeOnce(join(CACHE, `caddy-${architecture}-${recipe.slice(0, 16)}`), (made) => build(made, architecture));
}
