// The front door of a user's daemon, on a host that lets users open ports from 80 on.
// @needs partner:door:newest
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { User } from "../support/rootless.ts";

const lab = new Lab();
afterAll(() => lab.dispose());

const [LAPTOP, NEIGHBOUR, STRANGER, VPN] = ["192.168.1.2", "192.168.1.7", "198.51.100.7", "100.64.0.5"];
const RESTRICTED = ["wiki.internal", "lan.internal"];

let [host, router] = [] as unknown as [Host, Host];
let user: User;

async function status(from: Host, name: string, target: string, ...flags: readonly string[]): Promise<string> {
  const curl = ["curl", "-s", "--noproxy", "*", "--cacert", join(user.home, "weft.crt"), "-o", "/dev/null", "-w", "%{http_code}"];
  return (await from.execute([...curl, "--connect-to", `::${target}:`, ...flags, `https://${name}/`])).stdout;
}

it("leads a private name to a service", async () => {
  [host, router] = [await lab.host("laptop"), await lab.host("router")];
  await lab.wire([host, "eth0", `${LAPTOP}/24`], [router, "lan0", "192.168.1.1/24", `${NEIGHBOUR}/24`]);
  await router.ip(`address add ${STRANGER}/32 dev lo`);
  await host.ip(`route add default via 192.168.1.1\naddress add ${VPN}/32 dev lo`);
  user = await User.on(lab, host);
  copyFileSync(join(await unpackPartner("door", "newest"), "bin/caddy"), join(user.home, "bin/caddy"));
  await user.startWeft();
  const domains = "wiki.localhost,port=5000 wiki.internal,port=5000 lan.internal,port=5000,from=192.168.1.0/24";
  const create = ["service", "create", "--domain", domains, "wiki"];
  expect((await user.try("weft/bin/weft", ...create)).stderr).toContain("ip_unprivileged_port_start");
  await host.must(["sysctl", "net.ipv4.ip_unprivileged_port_start=80"]);
  await user.weft(...create);
  await user.weft("run", "-d", "--service", "wiki", "--", "node", "weft/test/support/domains/site.mjs", "wiki-1", "5000");
  writeFileSync(join(user.home, "weft.crt"), await user.weft("domain", "ca"));
  await eventually("the page opens", async () => (await status(host, "wiki.localhost", "127.0.0.1")) === "200");
});

it.each(RESTRICTED)("shows %s to the LAN, and not to a stranger", async (name) => {
  await expect.poll(() => status(router, name, LAPTOP, "--interface", NEIGHBOUR), { timeout: 30_000 }).toBe("200");
  expect(await status(router, name, LAPTOP, "--interface", STRANGER)).toBe("403");
});

it.each(["127.0.0.1", LAPTOP, VPN])("takes no program of the host that calls %s for local, except at .localhost", async (target) => {
  const statuses = await Promise.all([...RESTRICTED, "wiki.localhost"].map((name) => status(host, name, target)));
  expect(statuses).toEqual(["403", "403", "200"]);
});

it("is purged", async () => {
  await user.stop();
  await user.weft("daemon", "--rootless", "--purge", "--yes");
  await eventually("pasta and the namespaces are gone", () => user.helpers().length === 0);
});
