// Kernels like those of developers' desktops: WSL 2's lacks nftables' family `bridge`, and LinuxKit's lacks `fib`.
// @needs kernel
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { GUARD, guardRules } from "../../src/nat/bridge-guard.ts";
import { SAMPLE_PLAN } from "../../src/nat/sample-rules.ts";
import { WEFT } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { OLDEST } from "../support/machines/guest-boot.ts";
import type { GuestHost } from "../support/machines/guest-host.ts";
import { oldestHost } from "../support/machines/oldest-host.ts";
import { SLOW_MS } from "../support/machines/system-guest.ts";

const lab = new Lab();
const [BUSYBOX, MODULES] = [join(OLDEST.folder, "busybox"), join(OLDEST.folder, "system-modules")];
let guest: GuestHost;

/** The family isn't a module of its own. So this gives its `struct nft_chain_type` an unused family, and cuts off the signature's mark. */
function withoutBridge(module: Buffer): Buffer {
  const chainType = Buffer.from(`${"00".repeat(12)}07000000${"00".repeat(8)}1f000000`, "hex");
  const at = module.indexOf(chainType);
  expect([at > 0, module.lastIndexOf(chainType)]).toEqual([true, at]);
  module[at + 12] = 4;
  return module.subarray(0, -1);
}

beforeAll(async () => {
  const folder = mkdtempSync(join(ROOT, "build", `${lab.prefix}-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  const files = readdirSync(MODULES).filter((name) => /-(nf_tables|nft_)/.test(name));
  writeFileSync(join(folder, "nf_tables.ko"), withoutBridge(readFileSync(join(MODULES, files[0]!))));
  guest = await oldestHost(lab);
  for (const name of files.toReversed()) await guest.run(`${BUSYBOX} rmmod ${name.slice(3, -3)}`);
  await guest.run(`${BUSYBOX} insmod ${folder}/nf_tables.ko`);
  for (const name of files.slice(1)) if (!name.includes("fib")) await guest.run(`${BUSYBOX} insmod ${MODULES}/${name}`);
  await guest.startWeft();
}, SLOW_MS);
afterAll(() => lab.dispose());

const doctor = async (): Promise<string> => (await guest.run(`${WEFT} --socket /run/weft/api.sock doctor || true`)).replace(/\s+/g, " ");
const pings = async (prefix: string, address: string, seconds: number): Promise<boolean> =>
  (await guest.run(`${prefix} ping -c 1 -w ${seconds} ${address} || true`)).includes("1 received");

test("without `fib`, the doctor names it", { timeout: SLOW_MS }, async () => {
  expect(await doctor()).toMatch(/no egress and no published ports.*lacks `fib` in nftables.*modprobe nft_fib_inet/);
  await guest.run(`for module in ${MODULES}/*fib*; do ${BUSYBOX} insmod $module; done`);
});

test("without the family `bridge`, allowlists work on Weft's networks, and the doctor says where they don't", {
  timeout: SLOW_MS,
}, async () => {
  expect((await guest.execute(["nft", "--check", guardRules(GUARD, SAMPLE_PLAN.confined)])).stderr).toContain("Could not process rule");
  await guest.host.ip("address add 10.97.0.3/24 dev up0");
  const limited = await guest.sandbox("limited", "--egress 10.97.0.1");
  expect([await pings(limited, "10.97.0.1", 60), await pings(limited, "10.97.0.3", 3)]).toEqual([true, false]);
  expect(await doctor()).toMatch(/lacks the family bridge of nftables, so .* can bypass its allowlist/);
});
