// A listed site that is down isn't refused, but whatever else answers at the host's address is.
// @needs linux
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import { parsePortSpec } from "../../../../src/net/port-spec.ts";
import { connects } from "../../../support/engine/engine-verdict.ts";
import { startController } from "../../../support/fakes/controller.ts";
import { MemoryNat } from "../../../support/fakes/memory-nat.ts";

const SITE = "shop.example.com";
/** The network's gateway, which is an address of the host. */
const HOST = "10.1.0.1";
/** Nothing listens there. */
const PORT = 9;

/** A monitor has looked up the site, and got this address from a public DNS server. */
async function monitorWith(egress: string, address = HOST) {
  const bench = await startController({ options: { nat: new MemoryNat() } });
  const { allowlists, networks, policies, sandboxes } = bench.controller;
  await bench.controller.restore();
  await networks.create({ name: "lab", ipam: [{ subnet: "10.1.0.0/24" }] });
  await sandboxes.create({ name: "box", networks: [{ network: "lab" }], egress: [egress] });
  const { sandbox, endpoints } = sandboxes.inspect("box");
  await allowlists.lookup(sandbox.id)!.open(SITE, [address], false);
  const call = (port: number) => {
    let notices = 0;
    allowlists.onRefusedAttempt(() => notices++);
    allowlists.noteRefused([{ port: endpoints[0]!.endpoint.id, address, isCaller: false, protocol: 6, destinationPort: port }]);
    const client = networks.ends().find(({ name }) => name === "box")!;
    const { absence } = policies.judge({ client, server: { address }, called: address, protocol: 6, port });
    const drops = allowlists.refused("box").wanted.map(({ destination }) => destination);
    return { passes: connects(bench, address, port), notices, drops, absence: absence?.text };
  };
  const explain = (number: number): string =>
    policies.explainResolved({ from: "box", to: SITE, port: { protocol: "tcp", number } }, [address]).steps[0]!.by;
  return { sandboxes, call, explain };
}

const refusedAt = (destination: string) => ({ passes: false, notices: 1, drops: [destination], absence: undefined });

it.each([`${SITE}:${PORT}`, "*.example.com", "internet"])(
  "with the list %s, a site that is down raises no alarm, and stays closed",
  async (list) => {
    const { call } = await monitorWith(list);
    expect(call(PORT)).toEqual({
      passes: false,
      notices: 0,
      drops: [],
      absence: `${SITE} is allowed, but this host doesn't serve it at the moment`,
    });
  },
);

it("explains a site that is down without advice that would open the other sites", async () => {
  const { explain } = await monitorWith(SITE);
  expect(explain(PORT)).toBe(
    `--egress, because the name leads to ${HOST}, an address of this host, which doesn't serve it at the moment. A site of Weft's needs no further entry`,
  );
});

it("refuses a port that the list lacks", async () => {
  const { call } = await monitorWith(`${SITE}:443`);
  expect(call(PORT)).toEqual(refusedAt(`${HOST}:${PORT}`));
});

it("refuses the cloud's metadata address, although a listed name leads there", async () => {
  const { call } = await monitorWith(SITE, "169.254.169.254");
  expect(call(PORT)).toEqual(refusedAt(`169.254.169.254:${PORT}`));
});

it("refuses the port of the user's own proxy in a container", async () => {
  const { sandboxes, call } = await monitorWith(SITE);
  await sandboxes.create({ name: "traefik", networks: [{ network: "lab" }], publish: [parsePortSpec(`${PORT}:80`)] });
  expect(call(PORT)).toEqual(refusedAt(`${HOST}:${PORT}`));
});

it("refuses the port of a program on the host", async () => {
  const server = createServer().listen(0, "0.0.0.0");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const { call } = await monitorWith(SITE);
  expect(call(port)).toEqual(refusedAt(`${HOST}:${port}`));
});
