// `npm run scan -- go|rust|npm [OPTION...]`: looks for known vulnerabilities in the dependencies of the packages. Options go to the
// scanner, which downloads its advisories. Exits with 1 if it finds any.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { onPath } from "./on-path.mjs";
import { ACME_SOURCE, BUILD_TAGS, CADDY, download, GO } from "./release/caddy.ts";
import { bold, ROOT, report, run, StepError, step } from "./steps.mjs";

const GOVULNCHECK = "golang.org/x/vuln/cmd/govulncheck@v1.11.0";
const CARGO_AUDIT = "cargo-audit@0.23.0";

/** Shows the scanner's output, and reports whether it has succeeded. */
function passes(program: string, argv: string[], env = {}) {
  console.log(bold([program, ...argv].join(" ")));
  const { status, error } = spawnSync(program, argv, { cwd: ROOT, stdio: "inherit", env: { ...process.env, ...env } });
  if (error !== undefined) throw new StepError(`${program} could not be started: ${error.message}`);
  return status === 0;
}

const SCANNERS: Record<string, (options: string[]) => Promise<boolean>> = {
  // Reads the sources, with the Go and the tags of the release. In a stripped program, govulncheck can't tell which functions are called.
  async go(options) {
    const env = { GOTOOLCHAIN: `go${GO.version}`, CGO_ENABLED: "0" };
    const caddy = await download(`${CADDY.module}@v${CADDY.version}`, CADDY.sum);
    const results = [join(caddy, "cmd/caddy"), join(ROOT, ACME_SOURCE)].map((folder) =>
      passes("go", ["run", GOVULNCHECK, "-C", folder, "-tags", BUILD_TAGS, ...options, "."], env),
    );
    return results.every(Boolean);
  },
  async rust(options) {
    if (!onPath("cargo-audit")) await step(CARGO_AUDIT, () => run(["cargo", "install", "--locked", CARGO_AUDIT]).then(() => undefined));
    const results = ["native/Cargo.lock", "native/tcp/Cargo.lock"].map((file) => passes("cargo", ["audit", "--file", file, ...options]));
    return results.every(Boolean);
  },
  // The bundles are made of devDependencies, so these can't be omitted.
  npm: async (options) => passes("npm", ["audit", "--package-lock-only", "--include=dev", ...options]),
};

try {
  const [name = "", ...options] = process.argv.slice(2);
  const scan = Object.hasOwn(SCANNERS, name) ? SCANNERS[name] : undefined;
  if (scan === undefined) throw new StepError(`there is no scanner "${name}": choose from ${Object.keys(SCANNERS).join(", ")}`);
  process.exitCode = (await scan(options)) ? 0 : 1;
} catch (error) {
  report(error);
  process.exitCode = 1;
}
