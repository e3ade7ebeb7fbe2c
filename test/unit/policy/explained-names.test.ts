// `weft policy explain` and the verdicts of `weft connections`, for names outside. The oracle is the engine, with the controller's rules.
import { expect, it } from "vitest";
import { parsePortSpec } from "../../../src/net/port-spec.ts";
import { connects } from "../../support/engine/engine-verdict.ts";
import { startController } from "../../support/fakes/controller.ts";
import { MemoryNat } from "../../support/fakes/memory-nat.ts";

const ZONE: Readonly<Record<string, string>> = {
  ...{ "pay.example": "93.184.0.7", "nas.example": "192.168.50.1", "rebound.example": "10.1.0.1" },
};
const GIVEN = { name: "host.docker.internal", address: "172.17.0.1" };

async function boxWith(egress: string) {
  const bench = await startController({ options: { nat: new MemoryNat() } });
  const { controller, names } = bench;
  names.outside = ({ name, family }) => (family === 4 && ZONE[name] ? [ZONE[name]] : []);
  await controller.restore();
  await controller.networks.create({ name: "lab", ipam: [{ subnet: "10.1.0.0/24" }] });
  await controller.sandboxes.create({ name: "box", networks: [{ network: "lab" }], egress: [egress], extraHosts: [GIVEN] });
  const explain = async (to: string) => {
    const request = { from: "box", to, port: { protocol: "tcp", number: 80 } } as const;
    return controller.policies.explainResolved(request, await controller.policies.resolveExplained(request));
  };
  return { bench, explain };
}

it.each([
  ["internet", "pay.example", true],
  ["internet", "nas.example", false],
  ["internet", GIVEN.name, false],
  ["nas.example:80", "nas.example", true],
  ["nas.example:443", "nas.example", false],
  ["192.168.50.1", "nas.example", false],
  ["*.example", "rebound.example", false],
  ["rebound.example:80", "rebound.example", false],
  ["rebound.example:80, 10.1.0.1:80", "rebound.example", true],
  ["internet, 10.1.0.1:80", "rebound.example", true],
  ["10.1.0.1:80", "rebound.example", false],
  [`${GIVEN.name}:80`, GIVEN.name, true],
  [GIVEN.address, GIVEN.name, true],
])("with the list %s, says of %s what the engine does", async (list, name, expected) => {
  const { bench, explain } = await boxWith(list);
  const { allowlists, networks, policies, sandboxes } = bench.controller;
  const explained = (await explain(name)).isAllowed;
  const [address, limits] = [ZONE[name] ?? GIVEN.address, allowlists.lookup(sandboxes.inspect("box").sandbox.id)!];
  if (name !== GIVEN.name && !limits.mayAsk(name, false)) return expect([explained, expected]).toEqual([false, false]);
  if (name !== GIVEN.name) await limits.open(name, [address], false);
  const client = networks.ends().find((end) => end.name === "box")!;
  const listed = policies.judge({ client, server: { address }, called: address, protocol: 6, port: 80 }).isAllowed;
  const engine = connects(bench, address, 80);
  expect({ engine, explained, listed }).toEqual({ engine: expected, explained: expected, listed: expected });
});

it.each(["rebound.example:80", "internet"])("with the list %s, names the entry that the user's own proxy needs", async (list) => {
  const { bench, explain } = await boxWith(list);
  await bench.controller.sandboxes.create({ name: "traefik", networks: [{ network: "lab" }], publish: [parsePortSpec("80:80")] });
  expect((await explain("rebound.example")).steps[0]!.by).toBe(
    "--egress, because the name leads to 10.1.0.1, an address of this host: allow 10.1.0.1:80 too",
  );
});

it("says where a refused name leads, and what it doesn't know", async () => {
  const { explain } = await boxWith("internet");
  expect((await explain("nas.example")).steps[0]!.by).toBe("--egress, because the name leads to 192.168.50.1");
  expect((await explain("gone.example")).steps[0]!.by).toContain("if the name leads to a public address");
});
