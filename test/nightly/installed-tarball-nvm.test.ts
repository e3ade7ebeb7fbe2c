// The tarball's removal after nvm has replaced the Node that installed it. npm's copy of Weft is gone then, and only the service's is left.
// @reads docs/install.md
import { afterAll, expect, it } from "vitest";
import { Lab } from "../support/hosts.ts";
import { BY_TARBALL } from "../support/stock/installations.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";

const lab = new Lab();
afterAll(() => lab.dispose());

it("removes the service and its state in one step", { timeout: 420_000 }, async () => {
  const a = await StockMachine.boot(await StockLan.start(lab), "a", { hasCgroupV2: true });
  const asRoot = (script: string): Promise<string> => a.system.must("bash", "-ec", script);
  await a.install("nftables");
  await BY_TARBALL.install(a);
  await asRoot("weft daemon --uninstall; npm uninstall --global weft");
  await asRoot(`nvm=/root/.nvm/versions/node/old; mkdir -p $nvm/bin; cp /usr/local/bin/node $nvm/bin; PATH=$nvm/bin:$PATH
    npm install --offline --global /root/weft-[0-9]*.tgz; weft daemon --install; rm -r $nvm`);
  await asRoot("weft status --wait 90s; weft network create lab");
  expect(await asRoot("nft list tables")).toContain("weft");

  expect((await a.type("echo n | sudo weft daemon --uninstall --purge")).output).toContain("cancelled");
  expect(await asRoot("weft network ls")).toContain("lab");

  // A purge that fails leaves the command.
  await asRoot("mkdir /var/lib/weft/disk; mount -t tmpfs none /var/lib/weft/disk");
  expect(await a.type("sudo weft daemon --uninstall --purge --yes")).toEqual({
    code: 1,
    output: expect.stringContaining("still installed"),
  });
  await asRoot("umount /var/lib/weft/disk");

  await BY_TARBALL.remove(a);
  expect(await asRoot("find /var/lib /usr/local -maxdepth 4 -name 'weft*' -not -path '/usr/local/bin/weft-acme'")).toBe("");
  expect(await asRoot("nft list tables")).not.toContain("weft");
});
