// The issuer of 0.3.0 doesn't say when it orders, so today's doors have to answer its challenges at all times.
// @needs release:16d71a77
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { bracketed } from "../../src/net/text.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { DoorHosts, serving, startMember, visitorAddress } from "../support/domains/door-hosts.ts";
import { Lab } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { addressOf, hostOnLink } from "../support/topologies/cluster-hosts.ts";

const weft = earlierWeft("16d71a77");
const lab = new Lab();
afterAll(() => lab.dispose());

it("gets its certificate through the door of an upgraded worker", async () => {
  const doors = await DoorHosts.start(lab, 1);
  const a = doors.daemons[0]!;
  const settings = [
    `acme.directory=https://${bracketed(visitorAddress())}:14000/dir`,
    `acme.root=${join(doors.folder, "acme.pem")}`,
    `resolvConf=${join(doors.folder, "resolv.conf")}`,
    `door.caddy=${join(doors.pathOf(0), "caddy")}`,
  ];
  const options = { nodeName: "old", weft, args: settings.flatMap((one) => ["--set", one]), env: { no_proxy: visitorAddress() } };
  const old = await Daemon.start(lab, await hostOnLink(lab, doors.cluster.link, 1, "old"), options);
  await a.must("cluster", "join", "--token", await old.must("cluster", "init", "-q", "--advertise-address", addressOf(1)), addressOf(1));
  await old.must("node", "update", "--door", "on", "a");
  await old.must("node", "update", "--door", "off", "old");
  await old.must("network", "create", "-d", "overlay", "shop");
  await doors.point("shop.example.com", addressOf(0));
  await old.must("service", "create", "--network", "shop", "--health", "http:5000/", "--domain", "shop.example.com", "web");
  await eventually("it has the service", async () => (await a.must("service", "ls")).includes("web"));
  await startMember(a, "web-1", "web");
  await serving(old, "door", "door-a");
  await doors.opened(addressOf(0), "https://shop.example.com/");
  expect(doors.orders).toBe(1);
}, 180_000);
