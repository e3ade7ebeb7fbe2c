// What `npm test`, the demo and `npm run try` make of machines that allow less than this one (scripts/tests/machine.mjs).
import { chmodSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { User } from "../support/rootless.ts";

interface Examined {
  readonly lacks: Readonly<Record<string, string>>;
  readonly prefix: readonly string[];
}

/** The command prints only JSON, unless it tries to install packages. */
const examine = (checkout: string): string[] => [
  "node",
  "--input-type=module",
  "--eval",
  `import { examineMachine } from "${checkout}/scripts/tests/machine.mjs";
  const { lacks, prefix } = await examineMachine(["namespaces", "iproute2", "nftables"]);
  console.log(JSON.stringify({ lacks: Object.fromEntries(lacks), prefix }));`,
];

const lab = new Lab();
let host: Host;

beforeAll(async () => {
  host = await lab.host("h");
});
afterAll(() => lab.dispose());

it("gives an ordinary user a user namespace in which hosts and TAPs can be created", async () => {
  const user = await User.on(lab, host);
  const { lacks, prefix }: Examined = JSON.parse(await user.must(...examine("./weft")));
  expect(lacks).toEqual({ root: expect.stringContaining("isn't root") });
  expect(await user.must(...prefix, "sh", "-ec", "ip netns add a; ip -n a tuntap add tap7 mode tap; ip -n a link")).toContain("tap7");
  expect((await user.try(...prefix, "sh", "-c", "exit 7")).code).toBe(7);

  chmodSync(join(user.home, "tun"), 0o600);
  expect(JSON.parse(await user.must(...examine("./weft"))).lacks.namespaces).toMatch(/may not open \/dev\/net\/tun: .*0666/);
});

it.each([
  ["TUN", ["unshare", "--mount", "sh", "-ec", 'mount -t tmpfs tmpfs /dev/net; exec "$@"', "sh"], /\/dev\/net\/tun is missing/],
  ["capabilities", ["setpriv", "--bounding-set", "-net_admin,-sys_admin,-setfcap"], /root may not create network namespaces/],
])("installs nothing for root without %s, and says why there is no real traffic", async (_what, limit, reason) => {
  const { lacks }: Examined = JSON.parse(await host.must([...limit, ...examine(ROOT)]));
  expect(lacks).toEqual({ root: expect.stringMatching(reason), namespaces: expect.stringMatching(reason) });
});
