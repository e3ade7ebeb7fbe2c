// The programs in examples/api with a portable daemon. test/e2e/api-clients.test.ts runs them with the Linux daemon.
// @needs tcp python-grpc grpcurl
import { readFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { run } from "../../scripts/steps.mjs";
import { ROOT } from "../../src/base/paths.ts";
import { temporaryFolder } from "../support/folders.ts";
import { PortableDaemon } from "../support/portable/portable-daemon.ts";
import { pythonGrpcFolder } from "../support/programs/api-clients.ts";
import { grpcurlFolder } from "../support/programs/go-programs.ts";

const EXAMPLES = join(ROOT, "examples/api");
const daemon = new PortableDaemon("a");
const env: Record<string, string> = {};

beforeAll(async () => {
  const stubs = temporaryFolder();
  env.PYTHONPATH = [await pythonGrpcFolder(), stubs].join(delimiter);
  env.PATH = [await grpcurlFolder(), process.env.PATH].join(delimiter);
  const [protoc] = /-m grpc_tools\.protoc .*/.exec(readFileSync(join(EXAMPLES, "python/client.py"), "utf8"))!;
  await run(["sh", "-c", `/usr/bin/python3 ${protoc.replaceAll("../../..", ROOT)}`], { cwd: stubs, env });
  await daemon.start();
}, 120_000);
afterAll(() => daemon.remove());

it.each([
  ["python/client.py", "/usr/bin/python3"],
  ["grpcurl/client.sh", "sh"],
  ["node/client.js", process.execPath],
])("%s prints networks and an address, and leaves nothing behind", async (example, interpreter) => {
  const state = async (): Promise<unknown> => await Promise.all([daemon.api.network.list(), daemon.api.sandbox.list()]);
  const before = await state();
  const output = await run([interpreter, join(EXAMPLES, example), daemon.socket], { env });
  expect(output).toMatch(/^network: bridge\nnetwork: host\nnetwork: none\naddress: 10\.[\d.]+\/\d+\n$/);
  expect(await state()).toEqual(before);
});
