// The tests in examples/faults, which partition an etcd of three members, as docs/faults.md shows them.
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon } from "../support/daemon.ts";
import { ETCD } from "../support/etcd/etcd.ts";
import { type Host, Lab } from "../support/hosts.ts";

const FOLDER = join(ROOT, "examples/faults");
const lab = new Lab();
let host: Host;
let daemon: Daemon;

/** Runs a command in the folder of the examples, as a user with Weft and etcd does. */
async function runExample(argv: readonly string[]): Promise<void> {
  const env = {
    ...{ PATH: `${join(ROOT, "bin")}:${process.env.PATH}:/usr/local/go/bin`, WEFT_SOCKET: daemon.socket, TMPDIR: daemon.stateDir },
    ...{ ETCD, GOFLAGS: "-mod=mod" },
  };
  const { code, stdout, stderr } = await host.execute(["sh", "-c", 'cd "$0" && exec "$@"', FOLDER, ...argv], { env, timeoutMs: 170_000 });
  expect({ code, output: code === 0 ? "" : stdout + stderr }).toEqual({ code: 0, output: "" });
}

beforeAll(async () => {
  host = await lab.host("h");
  daemon = await Daemon.start(lab, host);
  await runExample(["./start-etcd.sh"]);
}, 120_000);
afterAll(() => lab.dispose());

test.each([
  ["Node", [process.execPath, "--test", "partition.test.mjs"]],
  ["Python", ["python3", "-B", "-m", "unittest", "test_partition"]],
  ["Go", ["go", "test", "-count=1", "partition_test.go"]],
])("the example for %s passes", { timeout: 180_000 }, async (_, argv) => {
  await runExample(argv);
  expect((await daemon.api.call("fault", "List", {})).faults).toEqual([]);
});
