// Weft's container image in a real Docker: it loads, the daemon serves, and a sandbox reaches its network's gateway.
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../steps.mjs";
import { compareTexts } from "../compare.mjs";

const PACKAGES = join(ROOT, "build/packages");
/** As in the manual of 0.4.0. test/nightly/installed-image.test.ts runs the Compose file. */
const RUN = [
  ...["run", "-d", "--name", "weft", "--network", "host", "--pid", "host", "--device", "/dev/net/tun"],
  ...["--cap-add", "NET_ADMIN", "--cap-add", "SYS_ADMIN", "--cap-add", "SYS_PTRACE"],
  ...["--security-opt", "systempaths=unconfined", "--security-opt", "apparmor=unconfined"],
  ...["-v", "/run/weft:/run/weft", "-v", "/var/lib/weft:/var/lib/weft:rshared"],
];
const CONNECT = 'require("net").connect(80, "10.143.0.1").on("error", (error) => console.log(error.code))';

/** @param {import("../pair.mjs").Pair} pair */
export async function image(pair) {
  execFileSync(process.execPath, [join(ROOT, "scripts/package.mjs"), "image"], { stdio: "ignore" });
  const docker = /** @type {import("../docker.mjs").DockerSide} */ (pair.sides.docker);
  const archive = readdirSync(PACKAGES).find((name) => name.startsWith("weft-image-")) ?? "";
  const expect = (/** @type {string} */ name, /** @type {string} */ wanted, /** @type {import("../machine.mjs").Outcome} */ found) =>
    pair.report.add(pair.area, name, compareTexts("output", wanted, (found.stdout + found.stderr).trim()));

  const loaded = await docker.cli(["load"], readFileSync(join(PACKAGES, archive)));
  const name = /Loaded image: (\S+)/.exec(loaded.stdout)?.[1] ?? "";
  expect("docker load takes the image", `Loaded image: ${name}\nLoaded image: weft:latest`, loaded);
  await docker.machine.do([
    "sh",
    "-c",
    "mkdir -p /run/weft /var/lib/weft && mount --bind /var/lib/weft /var/lib/weft && mount --make-shared /var/lib/weft",
  ]);
  await docker.cli([...RUN, name]);
  const weft = (/** @type {string[]} */ ...argv) => docker.cli(["exec", "weft", "weft", ...argv]);
  expect("the daemon serves", "serving", await weft("status", "--wait", "20s", "--format", "{{.State}}"));
  await weft("network", "create", "--subnet", "10.143.0.0/24", "lab");
  expect(
    "a program in a sandbox reaches the gateway",
    "ECONNREFUSED",
    await weft("run", "--rm", "--network", "lab", "--", "node", "-e", CONNECT),
  );
  await docker.cli(["stop", "weft"]);
  await docker.cli(["run", "--rm", ...RUN.slice(4), name, "daemon", "--purge", "--yes"]);
}
