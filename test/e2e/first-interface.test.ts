// Programs take the interface with the lowest index for the first. That is the one of the sandbox's first network, whether it is a veth or a
// TAP, and the way out of the host is the last.
import { afterAll, beforeAll, expect, test } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { Lab, must } from "../support/hosts.ts";

const SANDBOXES = [
  { name: "encrypted", networks: ["secret"], interfaces: ["eth0", "eth1"] },
  { name: "named", networks: ["prefixed"], interfaces: ["overlay0", "eth0"] },
  { name: "lan-first", networks: ["lan", "local"], interfaces: ["eth0", "eth1"] },
  { name: "lan-between", networks: ["local", "lan", "other"], interfaces: ["eth0", "eth1", "eth2"] },
];

const lab = new Lab();
let daemon: Daemon;

beforeAll(async () => {
  const host = await lab.host("h");
  await lab.wire([host, "eth0", "192.0.2.1/24"], [await lab.host("o"), "eth0", "192.0.2.2/24"]);
  daemon = await Daemon.start(lab, host);
  await daemon.must("cluster", "init", "--advertise-address", "192.0.2.1");
  const create = (flags: string): Promise<string> => daemon.must("network", "create", ...flags.split(" "));
  await create("-d overlay --opt encrypted secret");
  await create("-d overlay -o com.docker.network.container_iface_prefix=overlay prefixed");
  await create("-d macvlan -o parent=eth0 --subnet 192.0.2.0/24 --gateway 192.0.2.2 --ip-range 192.0.2.128/25 lan");
  await create("local");
  await create("other");
  for (const { name, networks } of SANDBOXES)
    await daemon.must("sandbox", "create", ...networks.flatMap((one) => ["--network", one]), name);
});
afterAll(() => lab.dispose());

async function expectOrder(): Promise<void> {
  for (const { name, interfaces } of SANDBOXES) {
    const links = (await (await daemon.enter(name)).links()).sort((a, b) => a.ifindex - b.ifindex);
    expect(
      links.map(({ ifname }) => ifname).filter((one) => interfaces.includes(one)),
      name,
    ).toEqual(interfaces);
  }
}

test("in new sandboxes", expectOrder);

test("in sandboxes that are created again after a reboot", async () => {
  await daemon.sigterm();
  await must(["sh", "-ec", `umount ${daemon.stateDir}/netns/*`]);
  await daemon.start();
  await expectOrder();
});
