// Which entries open a name's private addresses, and which allow lookups. The oracle is the engine, with the controller's rules.
import { describe, expect, it } from "vitest";
import { requestedWords } from "../../../src/policy/words.ts";
import { connects } from "../../support/engine/engine-verdict.ts";
import { startController } from "../../support/fakes/controller.ts";
import { MemoryNamespaces } from "../../support/fakes/memory-namespaces.ts";

async function boxWith(list: string) {
  const namespaces = new MemoryNamespaces();
  namespaces.link(null, "eth0").addresses.push("2a00:1:2:3::1/64");
  const bench = await startController({ namespaces });
  const { allowlists, networks, policies, sandboxes } = bench.controller;
  await bench.controller.restore();
  await networks.create({ name: "lab", ipam: [{ subnet: "10.1.0.0/24" }] });
  const { sandbox } = await sandboxes.create({ name: "box", networks: [{ network: "lab" }], egress: [list] });
  const limits = allowlists.lookup(sandbox.id)!;
  /** Looks the name up, and reports whether the engine then lets a connection pass. */
  const reaches = async (name: string, address: string): Promise<boolean> => {
    if (limits.mayAsk(name, false)) await limits.open(name, [address], false);
    return connects(bench, address, 443);
  };
  const explain = (to: string, address: string) =>
    policies.explainResolved({ from: "box", to, port: { protocol: "tcp", number: 443 } }, [address]);
  return { limits, reaches, explain, warnings: () => allowlists.nameWarnings("box") };
}

const PRIVATE = ["192.168.77.1", "10.9.0.1", "100.64.0.7", "fd77::1", "2a00:1:2:3::7", "64:ff9b::c0a8:4d01", "::ffff:c0a8:4d01"];
const PUBLIC = ["93.184.0.7", "2a00:1450::7", "64:ff9b::5db8:7"];

describe("a wildcard", () => {
  it.each([...PRIVATE, ...PUBLIC])("opens %s only if it is public", async (address) => {
    const { reaches, explain, warnings } = await boxWith("*.example.com");
    const isPublic = PUBLIC.includes(address);
    const said = [await reaches("a.example.com", address), explain("a.example.com", address).isAllowed, warnings().length === 0];
    expect(said).toEqual([isPublic, isPublic, isPublic]);
  });

  it.each([
    ["a.example.com", "a.example.com", true],
    ["*.example.com+private", "a.example.com", true],
    ["*.example.com:443/tcp+private", "a.example.com", true],
    ["*.example.com:80+private, *.example.com:443", "a.example.com", false],
    ["*.example.com, a.example.com:80", "a.example.com", false],
    ["*.example.com, 192.168.77.1, fd77::1", "a.example.com", true],
    ["*.internal", "a.internal", true],
    ["*.eu.home.arpa", "a.eu.home.arpa", true],
    ["*.internal.example.com", "a.internal.example.com", false],
  ])("in the list %s opens private addresses of %s: %s", async (list, name, expected) => {
    const { reaches } = await boxWith(list);
    expect([await reaches(name, "192.168.77.1"), await reaches(name, "fd77::1")]).toEqual([expected, expected]);
  });

  it("never opens this host, Weft's networks or a cloud's service", async () => {
    const { reaches } = await boxWith("*.example.com+private");
    for (const address of ["10.1.0.1", "10.1.0.9", "169.254.169.254"]) expect(await reaches("a.example.com", address), address).toBe(false);
  });

  it.each([
    ["*.example.com", "_db._tcp.a.example.com", false],
    ["*.example.com", "a.example.com", false],
    ["*.example.com+private", "_db._tcp.a.example.com", true],
    ["a.example.com", "_db._tcp.a.example.com", true],
    ["a.example.com, *.example.com", "_db._tcp.a.example.com", true],
    ["a.example.com", "a.example.com", true],
  ])("in the list %s opens the private server that an SRV or MX record of %s names: %s", async (list, asked, expected) => {
    const { limits, reaches } = await boxWith(list);
    await limits.open(asked, [], false, [{ name: "nas.lan", ttlS: 60 }]);
    expect([await reaches("nas.lan", "192.168.77.1"), await reaches("nas.lan", "93.184.0.7")]).toEqual([expected, true]);
  });

  it("says why it refuses, and both entries of its advice work", async () => {
    const { reaches, explain, warnings } = await boxWith("*.example.com:443");
    await reaches("a.example.com", "192.168.77.1");
    const why =
      "192.168.77.1, and a wildcard opens no private address: allow a.example.com:443, or *.example.com:443+private if you trust all its subdomains";
    expect(warnings()).toEqual([`a.example.com leads to ${why}`]);
    expect(explain("a.example.com", "192.168.77.1").steps[0]!.by).toBe(`--egress, because the name leads to ${why}`);
    for (const entry of /allow (\S+), or (\S+)/.exec(why)!.slice(1)) {
      const advised = await boxWith(`*.example.com:443, ${entry}`);
      expect([await advised.reaches("a.example.com", "192.168.77.1"), advised.warnings()]).toEqual([true, []]);
    }
  });
});

describe("the option +private", () => {
  it.each(["example.com:443", "internet", "10.0.0.0/8"])("is refused after %s", (entry) => {
    expect(() => requestedWords("egress", [`${entry}+private`])).toThrow(`only a wildcard takes +private: write ${entry}.`);
  });
});

it.each([
  ["internet:51820/udp", false],
  ["internet:51820/udp, internet:1194/udp, vpn.example.org", false],
  ["internet:51820/udp, secret.example.com:51820/udp", true],
  ["internet:51820/udp, internet:443", true],
  ["internet:53/udp", true],
  ["internet:1-1000/udp", true],
  ["internet:443/tcp", true],
  ["internet", true],
])("with the list %s, a sandbox may look up secret.example.com: %s", async (list, expected) => {
  expect((await boxWith(list)).limits.mayAsk("secret.example.com", false)).toBe(expected);
});
