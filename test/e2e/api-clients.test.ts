// The programs in examples/api with a real daemon, each prepared by the commands at its top. Compiling grpcurl takes too long for the
// gate, so test/nightly/portable-api-clients.test.ts runs that example.
// @needs example:node example:python example:go
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon } from "../support/daemon.ts";
import { execute, Lab, type Outcome } from "../support/hosts.ts";
import { API_EXAMPLES, type ApiExample, apiExample } from "../support/programs/api-examples.ts";

const EXAMPLES = join(ROOT, "examples/api");
const CLIENTS: readonly { name: ApiExample }[] = [{ name: "node" }, { name: "python" }, { name: "go" }];

const lab = new Lab();
let daemon: Daemon;

beforeAll(async () => {
  daemon = await Daemon.start(lab, await lab.host("h"));
});
afterAll(() => lab.dispose());

const run = async (name: ApiExample): Promise<Outcome> => await execute([...(await apiExample(name)), daemon.socket]);

describe.each(CLIENTS)("the example for $name", ({ name }) => {
  it("prints networks and an address, and leaves nothing behind", async () => {
    const before = await daemon.state();
    expect(await run(name)).toEqual({
      code: 0,
      stdout: expect.stringMatching(/^network: bridge\nnetwork: host\nnetwork: none\naddress: 10\.56\.\d+\.2\/20\n$/),
      stderr: "",
    });
    expect(await daemon.state()).toBe(before);
  });

  it("shows the daemon's error", async () => {
    await daemon.must("network", "create", "example");
    const { code, stderr } = await run(name);
    expect(code).not.toBe(0);
    expect(stderr).toContain("network with name example already exists");
    await daemon.must("network", "rm", "example"); // the program has left the network of another alone
  });
});

it("the example for Node names the versions that are tested", () => {
  const [product, example] = [ROOT, join(EXAMPLES, "node")].map((folder) => JSON.parse(readFileSync(join(folder, "package.json"), "utf8")));
  expect(product.devDependencies).toMatchObject(example.dependencies);
});

it("knows each example in the folder", () => {
  // test/nightly/client-package.test.ts and docker-testcontainers.test.ts run the two that are tests themselves.
  expect(readdirSync(EXAMPLES).sort()).toEqual([...API_EXAMPLES, "testcontainers", "vitest"].sort());
});
