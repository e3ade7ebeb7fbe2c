// What can't be read doesn't count as absent where that would remove a guard.
// @needs linux
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { beforeEach, expect, it, vi } from "vitest";
import { DockerChain } from "../../../src/nat/docker-chain.ts";
import { Forwarding } from "../../../src/nat/forwarding.ts";
import { hostIptables, type Iptables, parseFilter } from "../../../src/nat/iptables.ts";
import { Nft } from "../../../src/nat/nft.ts";
import { readSwitch } from "../../../src/nat/switches.ts";
import type { NatPlan } from "../../../src/nat/types.ts";
import type { LinkInfo } from "../../../src/ports/native.ts";

/** By the end of a path: the file's text, or the errno's name. */
const files = new Map<string, string>();
beforeEach(() => {
  const { readFileSync } = fs;
  const spy = vi.spyOn(fs, "readFileSync").mockImplementation((path, options) => {
    const [, text] = [...files].find(([end]) => String(path).endsWith(end)) ?? [];
    if (text !== undefined && /^E[A-Z]+$/.test(text)) throw Object.assign(new Error(text), { code: text });
    return text ?? readFileSync(path, options);
  });
  syncBuiltinESMExports();
  return () => {
    files.clear();
    spy.mockRestore();
    syncBuiltinESMExports();
  };
});

const PLAN: NatPlan = { networks: [], publications: [], relays: [] };

function besideDocker(): { readonly chain: DockerChain; readonly kernel: { error: string } } {
  const kernel = { error: "" };
  const nft = new Nft({
    runNftables: async () => ({ ...kernel, code: Number(kernel.error !== ""), output: "policy drop", generation: null }),
  });
  const iptables: Iptables = {
    hasLegacy: () => false,
    read: async () => parseFilter(":FORWARD DROP [0:0]\n-A FORWARD -o docker0 -j DOCKER\n"),
    change: async () => {},
  };
  return { chain: new DockerChain({ iptables, nft, isWanted: true }), kernel };
}

it("keeps Docker's bridges isolated while nftables can't list its chains", async () => {
  const { chain, kernel } = besideDocker();
  await chain.follow(PLAN);
  chain.changed();
  kernel.error = "Error: cache initialization failed: Cannot allocate memory";
  await expect(chain.follow(PLAN)).rejects.toThrow("Cannot allocate memory");
  expect(chain.bridges).toEqual(["docker0"]);
  kernel.error = "Error: No such file or directory";
  await chain.follow(PLAN);
  expect(chain.bridges).toEqual([]);
});

it("changes no chain while ufw's settings can't be read", async () => {
  files.set("ufw.conf", "EIO");
  await expect(besideDocker().chain.follow(PLAN)).rejects.toThrow("EIO");
});

it("remembers the legacy table of iptables while its list can't be read", () => {
  const hasLegacy = (text: string): boolean => files.set("ip_tables_names", text) && hostIptables.hasLegacy(4);
  expect(["filter\n", "EMFILE", "ENOENT"].map(hasLegacy)).toEqual([true, true, false]);
});

it("doesn't leave an interface unguarded because its switch can't be read", () => {
  files.set("/ip_forward", "0").set("conf/eth0/forwarding", "EMFILE");
  const links = [{ name: "eth0", index: 2, up: true }] as LinkInfo[];
  expect(() => new Forwarding("/nonexistent").prepare({ ipv4: true, ipv6: false }, links, new Set(), false)).toThrow("EMFILE");
});

it("has no switches in a family that the kernel lacks, as with ipv6.disable=1", () => {
  expect(readSwitch("ipv7/conf/all/forwarding")).toBeNull();
});
