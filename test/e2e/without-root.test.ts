// What `npm test`, the demo and `npm run try` make of machines that allow less than this one (test/runner/machine.ts), or
// that have other settings.
import { chmodSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { temporaryFolder } from "../support/folders.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { User } from "../support/rootless.ts";

interface Examined {
  readonly lacks: Readonly<Record<string, string>>;
  readonly prefix: readonly string[];
}

/** The command prints only JSON, unless it tries to install packages. */
const examine = (checkout: string, needs: readonly string[] = ["namespaces", "iproute2", "nftables"]): string[] => [
  "node",
  "--input-type=module",
  "--eval",
  `import { examineMachine } from "${checkout}/test/runner/machine.ts";
  const { lacks, prefix } = await examineMachine(${JSON.stringify(needs)});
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

  // test/portable/demo.test.ts runs it to its end.
  const demo = lab.background(host, [...limit, "node", join(ROOT, "scripts/demo.ts")]);
  const [line] = await demo.until(/^Using portable hosts.*\n/m);
  await demo.end();
  expect(line).toMatch(reason);
  expect(line).toContain("`docker run --privileged`");
});

it("leaves out the tests that need IPv6 if it is turned off, unless root can give them their own loopback", async () => {
  const other = await lab.host("ipv4");
  const lacksOf = async (...limit: string[]): Promise<object> => JSON.parse(await other.must([...limit, ...examine(ROOT, ["ipv6"])])).lacks;
  const inContainer = ["setpriv", "--bounding-set", "-net_admin,-sys_admin,-setfcap"];
  expect(await lacksOf(...inContainer)).not.toHaveProperty("ipv6");
  await other.must(["sysctl", "-qw", "net.ipv6.conf.lo.disable_ipv6=1"]);
  expect(await lacksOf(...inContainer)).toHaveProperty("ipv6", expect.stringContaining("net.ipv6.conf.lo.disable_ipv6=0"));
  expect(await lacksOf()).toEqual({});
});

it("gives a test host neither the forwarding nor the rp_filter of a machine with Docker", async () => {
  const names = ["net.ipv4.ip_forward", ...["all", "default", "lo"].map((scope) => `net.ipv4.conf.${scope}.rp_filter`)];
  // The machine's own settings mustn't change, so this `ip` passes them on in the kernel's place.
  const folder = temporaryFolder();
  const inherit = `nsenter --net=/run/netns/$3 sysctl -qw ${names.map((name) => `${name}=1`).join(" ")}`;
  const script = `#!/bin/sh -e\nPATH=\${PATH#*:}\nip "$@"\nif [ "$1 $2" = "netns add" ]; then ${inherit}; fi\n`;
  writeFileSync(join(folder, "ip"), script, { mode: 0o755 });
  vi.stubEnv("PATH", `${folder}:${process.env.PATH}`);
  onTestFinished(() => void vi.unstubAllEnvs());
  const heir = await lab.host("heir");
  expect(await heir.must(["sysctl", "-n", ...names])).toBe("0\n0\n0\n0\n");
});
