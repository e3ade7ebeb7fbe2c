// The published port of a restricted domain, with a daemon without root. pasta keeps the addresses of its clients.
// @needs partner:door:newest
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { isIpv6 } from "../../src/net/text.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { User } from "../support/rootless.ts";

const lab = new Lab();
afterAll(() => lab.dispose());

const SOON = { timeout: 30_000, interval: 200 };
const ADDRESSES = ["192.168.1.2", "[fd00:1::2]"];

const NEIGHBOUR = ["192.168.1.7", "fd00:1::7"];
const STRANGER = ["198.51.100.7", "2001:db8:9::7"];

/** `sources`: one for each address. */
async function statuses(from: Host, addresses: readonly string[], sources: readonly string[] = []): Promise<string[]> {
  const curl = ["curl", "-s", "-m", "5", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}"];
  const flags = (at: number): string[] => (sources[at] === undefined ? [] : ["--interface", sources[at]]);
  return await Promise.all(addresses.map(async (one, at) => (await from.execute([...curl, ...flags(at), `http://${one}:8080/`])).stdout));
}

it("only admits the host and the domain's clients while that is restricted", async () => {
  const [host, router] = [await lab.host("laptop"), await lab.host("router")];
  await lab.wire([host, "eth0", "192.168.1.2/24", "fd00:1::2/64"], [router, "lan0", "192.168.1.1/24", "fd00:1::1/64"]);
  await host.ip("route add default via 192.168.1.1\nroute add default via fd00:1::1");
  await router.ip([...NEIGHBOUR, ...STRANGER].map((one) => `address add ${one} dev lan0${isIpv6(one) ? " nodad" : ""}`).join("\n"));
  await host.must(["sysctl", "net.ipv4.ip_unprivileged_port_start=80"]);
  const user = await User.on(lab, host);
  copyFileSync(join(await unpackPartner("door", "newest"), "bin/caddy"), join(user.home, "bin/caddy"));
  await user.startWeft();
  await user.weft("service", "create", "wiki");
  await user.weft("run", "-d", "--service", "wiki", "-p", "8080:80", "--", "/usr/bin/python3", "-m", "http.server", "--bind", "::", "80");
  await expect.poll(() => statuses(router, ADDRESSES), SOON).toEqual(["200", "200"]);
  await user.weft("service", "update", "--domain-add", "wiki.localhost", "wiki");
  expect(await statuses(router, ADDRESSES, STRANGER)).toEqual(["000", "000"]);
  expect(await statuses(router, ADDRESSES, NEIGHBOUR)).toEqual(["200", "200"]);
  expect(await statuses(host, ["127.0.0.1", "[::1]"])).toEqual(["200", "200"]);
  await user.weft("service", "update", "--domain-rm", "wiki.localhost", "wiki");
  expect(await statuses(router, ADDRESSES, STRANGER)).toEqual(["200", "200"]);
  await user.stop();
  await user.weft("daemon", "--rootless", "--purge", "--yes");
});
