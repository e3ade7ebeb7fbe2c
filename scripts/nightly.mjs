// `npm run nightly`: the tests that take too long for `npm test`: ten million fuzz inputs, property tests with a hundred times the runs,
// and main functions with each supported version of Node, and programs of others in their newest versions (test/support/partners.ts; if
// there is Go, also the newest Docker, which is built). The seed is printed, so that a failure can be repeated; fast-check prints its own.
//
//   WEFT_FUZZ            inputs of each fuzz test           10,000,000 here, 100,000 in `npm test`
//   WEFT_FUZZ_SEED       selects the inputs                 random here, fixed in `npm test`
//   WEFT_WORLD_SEED      selects each file's world          random here, none in `npm test` (test/support/worlds)
//   WEFT_PROPERTY_RUNS   runs of each property              10,000 here, the test's own number in `npm test`
//   WEFT_SIMULATIONS     clusters with random steps         500 here, 5 in `npm test`
//   WEFT_ROTATION_S      seconds of changing keys under load  60 here (daemons: at 1 Gbit/s), 5 in `npm test`
//   WEFT_KILLS           daemons killed under load              20 here, 1 to 4 in `npm test`
//   WEFT_DATAGRAMS       datagrams whose order is looked at  10,000,000 here, 200,000 in `npm test`
//   WEFT_TEST_KERNEL     1: the kernel forwards known flows  in every second file, also in `npm test`
//   WEFT_TEST_WORKERS    workers of the data path            2 and 4 here for some tests, 1 in `npm test`
//   WEFT_PARTNERS        edition of Docker, QEMU and others  newest here for some tests, what is installed in `npm test`
import { spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { delimiter, dirname, join } from "node:path";
import { build, SENDER_STAGE } from "./build.mjs";
import { hasGo } from "./oracle/engines.mjs";
import { setup, TEST_PACKAGES } from "./setup.mjs";
import { bold, ROOT, report, run, step } from "./steps.mjs";

const HOURS = 60 * 60 * 1000;
const NODE_VERSIONS = [20, 22, 24, 26];
const MAIN_FUNCTIONS = [
  ...["test/unit/store/store.test.ts", "test/unit/api/server.test.ts", "test/datapath"],
  ...["run", "crash", "service", "events", "encrypted"].map((name) => `test/e2e/${name}.test.ts`),
];

/** @param {readonly string[]} names prefixes of the names of host tests */
const hostTests = (...names) => names.flatMap((name) => [`test/e2e/${name}`, `test/nightly/${name}`]);

/** Tests with podman, Docker, containerd, etcd, pasta and QEMU. */
const WITH_PARTNERS = [
  ...hostTests("podman", "docker-", "kubernetes-node", "etcd-leaders", "cluster-store", "cluster-managed-etcd"),
  ...hostTests("rootless", "gvproxy", "machine"),
  ...["test/unit/store/etcd/etcd.test.ts", "test/unit/cluster/managed-etcd/keeper.test.ts"],
];

/** Tests of state that several workers share. */
const WORKERS_SHARE = [
  ...hostTests("datapath", "flow-order", "two-hosts", "encrypted", "esp-", "service", "mesh", "macvlan", "machines"),
  ...hostTests("path-mtu", "replaced", "crash"),
];

try {
  await setup({ packages: TEST_PACKAGES, privileged: true, guest: true, etcd: true });
  await build([SENDER_STAGE]);
} catch (error) {
  report(error);
  process.exit(1);
}

/** @type {Record<string, string>} */
const env = {
  WEFT_BUILT: "1",
  WEFT_FUZZ: process.env.WEFT_FUZZ ?? "10000000",
  WEFT_FUZZ_SEED: process.env.WEFT_FUZZ_SEED ?? String(randomInt(2 ** 31)),
  WEFT_WORLD_SEED: process.env.WEFT_WORLD_SEED ?? String(randomInt(2 ** 31)),
  WEFT_PROPERTY_RUNS: process.env.WEFT_PROPERTY_RUNS ?? "10000",
  WEFT_SIMULATIONS: process.env.WEFT_SIMULATIONS ?? "500",
  WEFT_ROTATION_S: process.env.WEFT_ROTATION_S ?? "60",
  WEFT_KILLS: process.env.WEFT_KILLS ?? "20",
  WEFT_DATAGRAMS: process.env.WEFT_DATAGRAMS ?? "10000000",
};
console.log(
  bold(
    Object.entries(env)
      .map(([name, value]) => `${name}=${value}`)
      .join(" "),
  ),
);
/** @param {string[]} argv */
const vitest = (...argv) => vitestWith(dirname(process.execPath), ...argv);

/** @param {string} folder of the Node that runs the tests and Weft @param {string[]} argv */
function vitestWith(folder, ...argv) {
  const all = ["node_modules/vitest/vitest.mjs", "run", `--testTimeout=${4 * HOURS}`, ...argv, ...process.argv.slice(2)];
  const PATH = `${folder}${delimiter}${process.env.PATH}`;
  const child = spawn(join(folder, "node"), all, {
    cwd: ROOT,
    env: { ...process.env, ...env, PATH },
    stdio: ["ignore", "inherit", "inherit"],
  });
  return new Promise((resolve) => child.on("close", (code) => resolve(code ?? 1)));
}

const codes = [await vitest("test/datapath", "test/fuzz", "test/property", "test/sim", "test/unit/wasm", "test/vectors")];
// These tests run one at a time, because they measure rates.
codes.push(await vitest("--no-file-parallelism", "test/e2e/acknowledged.test.ts"));
env.WEFT_TEST_LENGTH = "long";
codes.push(await vitest("--no-file-parallelism", "--project", "host"));
env.WEFT_TEST_LENGTH = "";
env.WEFT_PARTNERS = "newest";
codes.push(await vitest("--no-file-parallelism", ...WITH_PARTNERS));
delete env.WEFT_PARTNERS;
if (hasGo()) {
  env.WEFT_TEST_DOCKER = "moby";
  codes.push(await vitest("--no-file-parallelism", "test/nightly/docker-plugin.test.ts", "test/nightly/docker-life.test.ts"));
  delete env.WEFT_TEST_DOCKER;
}
// By default, there is one worker per two processors.
for (const workers of ["2", "4"]) {
  env.WEFT_TEST_WORKERS = workers;
  codes.push(await vitest("--no-file-parallelism", ...WORKERS_SHARE));
}
delete env.WEFT_TEST_WORKERS;

for (const version of NODE_VERSIONS) {
  const folder = join(ROOT, `build/node-${version}`);
  const name = `node-linux-${process.arch}`;
  await step(`Node ${version}`, () => run(["npm", "install", "--no-save", "--prefix", folder, `${name}@${version}`]).then(() => undefined));
  codes.push(await vitestWith(join(folder, "node_modules", name, "bin"), ...MAIN_FUNCTIONS));
}
process.exit(codes.find((code) => code !== 0) ?? 0);
