// A kernel that has BPF, but not the module that attaches programs to interfaces.
// @needs kernel
import { afterAll, expect, test } from "vitest";
import { Lab } from "../support/hosts.ts";
import { OLDEST } from "../support/machines/guest-boot.ts";
import { oldestHost } from "../support/machines/oldest-host.ts";
import { SLOW_MS } from "../support/machines/system-guest.ts";

const lab = new Lab();
afterAll(() => lab.dispose());

test("without the module cls_bpf, the engine forwards everything, and `weft info` says why", { timeout: SLOW_MS }, async () => {
  const old = await oldestHost(lab);
  const { run, sandbox } = old;
  await run(`${OLDEST.folder}/busybox rmmod cls_bpf`);
  await old.startWeft();
  expect(await old.weft("info")).toMatch(/^known flows +by the engine: .*RTM_NEWTFILTER.* cls_bpf$/m);
  expect(await run(`${await sandbox("plain", "")} ping -c 1 -w 30 10.56.0.1`)).toContain("1 received");
});
