// Return routes in a namespace whose default route leads elsewhere, as in Docker's containers. The kernel says where packets go.
import { afterAll, expect, it } from "vitest";
import { native } from "../../../src/ports/native.ts";
import { Lab } from "../../support/hosts.ts";

const lab = new Lab();
afterAll(() => lab.dispose());

it.each([
  ["IPv4", "10.1.0.", "/24", "198.51.100.7"],
  ["IPv6", "fd01::", "/64", "2001:db8::7"],
])("%s: answers return through the gateway, and the subnet keeps the main table and its path MTUs", async (name, net, length, client) => {
  const box = await lab.host(name.toLowerCase());
  const [own, gateway] = [`${net}2`, `${net}1`];
  await box.ip(`link add eth0 type veth peer name other\nlink set eth0 up\nlink set other up`);
  await box.ip(`address add ${own}${length} dev eth0${name === "IPv6" ? " nodad" : ""}`);
  const route = (to: string): Promise<string> => box.must(["ip", "route", "get", to, "from", own]);
  const routes = [{ interfaceName: "eth0", address: own + length, gateway, hidesUdpClients: false }];
  // The second call replaces what the first has created.
  for (const _ of [1, 2]) await native().setReturnRoutes(box.path, routes);
  expect(await route(client)).toMatch(new RegExp(`via ${gateway} dev eth0 table \\d+`));
  expect(await route(`${net}9`)).not.toMatch(/via|table/);

  await native().setReturnRoutes(box.path, []);
  await box.ip("link delete eth0");
  expect(await box.must(["sh", "-c", "for f in -4 -6; do ip $f rule; ip $f route show table all; done"])).not.toMatch(/proto 87|32000/);
});
