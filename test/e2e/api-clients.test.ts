// The programs in examples/api with a real daemon. Node's runs always. The others run on machines where the commands at their top have
// prepared them, because a test installs nothing.
import { existsSync, readFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon } from "../support/daemon.ts";
import { execute, Lab, type Outcome } from "../support/hosts.ts";

const EXAMPLES = join(ROOT, "examples/api");

interface Client {
  readonly name: string;
  readonly argv: readonly string[];
  /** Files in its folder, and programs in PATH. */
  readonly needs: readonly string[];
}

const CLIENTS: readonly Client[] = [
  { name: "node", argv: [process.execPath, "client.js"], needs: [] },
  { name: "python", argv: [".venv/bin/python", "client.py"], needs: [".venv/bin/python", "weft/v1"] },
  { name: "go", argv: ["./weft-client"], needs: ["weft-client"] },
  { name: "grpcurl", argv: ["./client.sh"], needs: ["grpcurl", "jq"] },
];

const PLACES = (process.env.PATH ?? "").split(delimiter);

const lacks = ({ name, needs }: Client): string[] =>
  needs.filter((need) => ![join(EXAMPLES, name), ...PLACES].some((place) => existsSync(join(place, need))));

const ready = CLIENTS.filter((client) => {
  const missing = lacks(client);
  if (missing.length > 0)
    console.log(`examples/api/${client.name} is not tested: no ${missing.join(", no ")}; the top of the example says how to get it`);
  return missing.length === 0;
});

const lab = new Lab();
let daemon: Daemon;

beforeAll(async () => {
  daemon = await Daemon.start(lab, await lab.host("h"));
});
afterAll(() => lab.dispose());

function run({ name, argv }: Client): Promise<Outcome> {
  const inFolder = ["sh", "-c", 'cd "$0" && exec "$@"', join(EXAMPLES, name)];
  return execute([...inFolder, ...argv, daemon.socket]);
}

describe.each(ready)("the example for $name", (client) => {
  it("prints networks and an address, and leaves nothing behind", async () => {
    const before = await daemon.state();
    expect(await run(client)).toEqual({
      code: 0,
      stdout: expect.stringMatching(/^network: bridge\nnetwork: host\nnetwork: none\naddress: 10\.56\.\d+\.2\/20\n$/),
      stderr: "",
    });
    expect(await daemon.state()).toBe(before);
  });

  it("shows the daemon's error", async () => {
    await daemon.must("network", "create", "example");
    const { code, stderr } = await run(client);
    expect(code).not.toBe(0);
    expect(stderr).toContain("network with name example already exists");
    await daemon.must("network", "rm", "example"); // the program has left the network of another alone
  });
});

it("the example for Node names the versions that are tested", () => {
  const [product, example] = [ROOT, join(EXAMPLES, "node")].map((folder) => JSON.parse(readFileSync(join(folder, "package.json"), "utf8")));
  expect(product.devDependencies).toMatchObject(example.dependencies);
});
