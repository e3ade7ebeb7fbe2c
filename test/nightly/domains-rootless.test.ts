// The front door of a user's daemon, on a host that lets users open ports from 80 on.
// @needs partner:door:newest
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { User } from "../support/rootless.ts";

const lab = new Lab();
afterAll(() => lab.dispose());

it("leads a private name to a service", async () => {
  const [host, router] = [await lab.host("laptop"), await lab.host("router")];
  await lab.wire([host, "eth0", "192.0.2.2/24"], [router, "lan0", "192.0.2.1/24"]);
  await host.ip("route add default via 192.0.2.1");
  const user = await User.on(lab, host);
  copyFileSync(join(await unpackPartner("door", "newest"), "bin/caddy"), join(user.home, "bin/caddy"));
  await user.startWeft();
  const create = ["service", "create", "--domain", "wiki.localhost,port=5000", "wiki"];
  expect((await user.try("weft/bin/weft", ...create)).stderr).toContain("ip_unprivileged_port_start");
  await host.must(["sysctl", "net.ipv4.ip_unprivileged_port_start=80"]);
  await user.weft(...create);
  await user.weft("run", "-d", "--service", "wiki", "--", "node", "weft/test/support/domains/site.mjs", "wiki-1", "5000");
  const root = join(user.home, "weft.crt");
  writeFileSync(root, await user.weft("domain", "ca"));
  const curl = ["curl", "-sf", "--noproxy", "*", "--cacert", root, "https://wiki.localhost/"];
  await eventually("the page opens", async () => (await host.execute(curl)).stdout.includes("wiki-1"));
  await user.stop();
  await user.weft("daemon", "--rootless", "--purge", "--yes");
});
