// The advice for iptables' chain FORWARD. test/kernel/nat/foreign-rules.test.ts has the kernel's own listings.
import { expect, it } from "vitest";
import { foreignBlocks } from "../../../src/nat/foreign-rules.ts";
import { parseFilter } from "../../../src/nat/iptables.ts";
import { firewallsOf } from "../../../src/nat/walker/firewalls.ts";
import { sentences } from "../../support/diagnostics.ts";

const ipv4 = { subnet: "10.1.0.0/24", mode: "nat", masquerade: true, source: null } as const;
const FLUSHED = ":FORWARD DROP [0:0]\n";

async function advice(saved: string, names: string[], ofDocker: string[]): Promise<string> {
  const networks = names.map((interfaceName) => ({ interfaceName, internal: false, ipv4, ipv6: null }));
  const firewalls = firewallsOf(async () => "", new Map([[{ family: 4, backend: "legacy" }, parseFilter(saved)]]));
  return sentences((await foreignBlocks(networks, firewalls, null, [], new Set(), ofDocker)).map(({ warning }) => warning)).join();
}

it("advises a restart of Docker only if its chains are missing", async () => {
  expect(await advice(FLUSHED, ["br-a"], ["br-a"])).toMatch(/^Docker's chains are missing.*: run `systemctl restart docker`/);
  expect(await advice(FLUSHED, ["br-a"], [])).toMatch(/^another firewall/);
  expect(await advice(FLUSHED, ["br-weft-doors"], ["br-weft-doors"])).toMatch(/^another firewall/);
  for (const chain of ["DOCKER-USER", "ufw-before-forward"])
    expect(await advice(`${FLUSHED}:${chain} - [0:0]\n-A FORWARD -j ${chain}`, ["br-a"], ["br-a"])).toMatch(/^another firewall/);
});

it("has all interfaces in the command", async () => {
  const names = Array.from({ length: 9 }, (_, at) => `br-${at}`);
  expect(await advice(FLUSHED, names, [])).toContain(`for i in ${names.join(" ")}; do`);
});
