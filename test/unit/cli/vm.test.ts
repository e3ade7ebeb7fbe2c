// `weft vm` with fakes. test/nightly/machines.test.ts starts machines by what it prints.
import { afterEach, beforeEach, expect, it } from "vitest";
import { type CliSetting, cli } from "../../support/cli.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";
import { projectNetwork } from "../../support/fakes/compose-containers.ts";

let api: ServedApi;
beforeEach(async () => {
  api = await serveApi();
});
afterEach(() => api.close());

const weft = (argv: readonly string[], setting: CliSetting = {}) => cli(argv, { socketPath: api.socketPath, ...setting });

it("passes its options on", async () => {
  await weft(["network", "create", "--subnet", "10.2.0.0/24", "shop"]);
  await weft(["network", "create", "back"]);
  const options = "--network shop,ip=10.2.0.9 --network back --owner 1000 --mtu 9000 --tap -p 5432:5432 --hostname store -l team=a";
  expect(await weft(["vm", "create", ...options.split(" "), "-q", "db"])).toMatchObject({ code: 0, stderr: "" });
  expect(api.controller.requests.at(-1)).toMatchObject({
    ...{ name: "db", hostname: "store", labels: { team: "a" } },
    networks: [{ network: "shop", ipv4: "10.2.0.9" }, { network: "back" }],
    publish: [{ hostPorts: { first: 5432, last: 5432 } }],
    machine: { ownerUid: 1000, mtuBytes: 9000, taps: true },
  });
  await weft(["vm", "create", "--owner", "root", "-q", "other"]);
  expect(api.controller.requests.at(-1)).toMatchObject({ machine: { ownerUid: 0, taps: false } });
});

it("names a Compose project's network as Docker does, but not in JSON", async () => {
  const { name } = await projectNetwork(api, "shop");
  expect((await weft(["vm", "create", "--network", "shop", "db"])).stdout).toMatch(/^db has [\d.]+ on shop_default\. /);
  expect(JSON.parse((await weft(["vm", "show", "--format", "json", "db"])).stdout)).toMatchObject({ Cards: [{ Network: name }] });
});

it.each([
  [["create", "--owner", "nobody-here", "db"], /\/etc\/passwd has no user nobody-here: create one with `useradd -m nobody-here`/],
  [["create", "--mtu", "70000", "db"], /--mtu must be a whole number from 68 to 65520/],
  [["create", "--sysctl", "net.a=1", "db"], /unknown option '--sysctl'/],
])("%j is a wrong command line", async (words, message) => {
  const { code, stderr } = await weft(["vm", ...words]);
  expect(code).toBe(2);
  expect(stderr).toMatch(message);
  expect(api.controller.requests).toEqual([]);
});

it("leaves sandboxes to `weft sandbox`", async () => {
  await weft(["sandbox", "create", "web"]);
  for (const command of ["show", "rm"]) {
    expect((await weft(["vm", command, "web"])).stderr).toMatch(/web is a sandbox, not a virtual machine: see `weft sandbox --help`/);
  }
  expect((await weft(["vm", "ls"])).stdout).toMatch(/^ID\s+NAME.*\n$/);
});

it.each([
  ["vm", "rm"],
  ["exec", "--"],
])("doesn't use the machine that five digits of an id have found: %s", async (first, second) => {
  await weft(["vm", "create", "db"]);
  const short = (await weft(["inspect", "--format", "{{.Id}}", "db"])).stdout.slice(0, 5);
  expect((await weft(["vm", "show", "--format", "{{.Name}}", short])).stdout).toBe("db\n");
  const { stderr } = await weft(first === "vm" ? [first, second, short] : [first, short, second, "true"]);
  expect(stderr).toContain(`sandbox ${short} not found; if you mean an id, give at least its first 6 digits`);
  expect((await weft(["vm", "ls", "-q"])).stdout).toContain(short);
});
