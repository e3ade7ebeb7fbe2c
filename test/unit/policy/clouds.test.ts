// Which allowlists open the addresses of the clouds' own services. The engine evaluates the controller's rules in this process, so no
// packet leaves it.
import { expect, it } from "vitest";
import { connects } from "../../support/engine/engine-verdict.ts";
import { type Bench, startController } from "../../support/fakes/controller.ts";

const AZURE = "168.63.129.16";
const SERVICES = [
  ...[AZURE, "169.254.169.254", "100.100.100.200", "192.0.0.192"],
  ...["fd00:ec2::254", "fd00:ec2::23", "fd20:ce::254", "fd00:100::100:200", "fd00:c1::a9fe:a9fe", "fd00:a9fe:a9fe::1", "fd00:42::42"],
  // The first two, behind a NAT64.
  ...["64:ff9b::a83f:8110", "64:ff9b::a9fe:a9fe"],
];

async function boxWith(lists: { egress?: string[]; ingress?: string[] }): Promise<Bench> {
  const bench = await startController();
  await bench.controller.restore();
  await bench.controller.networks.create({ name: "lab", ipam: [{ subnet: "10.1.0.0/24" }] });
  await bench.controller.sandboxes.create({ name: "box", networks: [{ network: "lab" }], ...lists });
  return bench;
}

const explained = ({ controller }: Bench, from: string, to: string, number: number): boolean =>
  controller.policies.explain({ from, to, port: { protocol: "tcp", number }, network: "lab" }).isAllowed;

it("`internet` opens none of them", async () => {
  const bench = await boxWith({ egress: ["internet"] });
  const others = ["168.63.129.17", "2606:2800:21f:cb07::1"];
  expect([...SERVICES, ...others].filter((address) => connects(bench, address, 80))).toEqual(others);
  expect([connects(bench, AZURE, 32526), explained(bench, "box", AZURE, 80)]).toEqual([false, false]);
});

it("`internet` opens Azure's DNS server, unless it is limited to other ports", async () => {
  const [all, web] = [await boxWith({ egress: ["internet"] }), await boxWith({ egress: ["internet:443"] })];
  expect([connects(all, AZURE, 53, "udp"), connects(all, AZURE, 53), explained(all, "box", AZURE, 53)]).toEqual([true, true, true]);
  expect([connects(web, AZURE, 53), connects(web, AZURE, 443)]).toEqual([false, false]);
});

it("`--ingress internet` admits the health probes of Azure's load balancers", async () => {
  const bench = await boxWith({ ingress: ["internet:443"] });
  expect([443, 22].map((port) => explained(bench, AZURE, "box", port))).toEqual([true, false]);
  expect(bench.datapath.all("rules")).toContainEqual(expect.objectContaining({ prefix: `${AZURE}/32`, first: 443, outside: false }));
});

it("an allowed name that leads there opens none of them", async () => {
  const bench = await boxWith({ egress: ["example.com"] });
  const others = ["100.100.2.148", "fd00:ec3::254", "64:ff9b::5db8:d70e"];
  const { allowlists: limits, sandboxes } = bench.controller;
  await limits.lookup(sandboxes.inspect("box").sandbox.id)!.open("example.com", [...SERVICES, `::ffff:${AZURE}`, ...others], false);
  expect([...SERVICES, ...others].filter((address) => connects(bench, address, 80))).toEqual(others);
});

it("a list that names them opens them", async () => {
  const bench = await boxWith({ egress: ["internet", ...SERVICES] });
  expect(SERVICES.filter((address) => !connects(bench, address, 80))).toEqual([]);
});
