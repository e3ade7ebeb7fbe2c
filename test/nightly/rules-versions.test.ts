// A daemon takes over the table of 0.4.0, whose names have no prefix, and 0.4.0 takes it back.
// @needs release:6a45e6b1
import { expect, it, onTestFinished } from "vitest";
import { ordered } from "../../src/nat/nft.ts";
import type { LinkInfo } from "../../src/ports/native.ts";
import { findLeftovers } from "../../src/purge/leftovers.ts";
import { Daemon, WEFT } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { ask, echo, HOST4, OUTSIDE4 } from "../support/topologies/routed-host.ts";

const RELEASED = earlierWeft("6a45e6b1");

it("replaces the table in one transaction, with the same elements", { timeout: 120_000 }, async () => {
  const lab = new Lab();
  onTestFinished(() => lab.dispose());
  const [host, outside] = [await lab.host("weft"), await lab.host("out")];
  await lab.wire([host, "eth0", `${HOST4}/24`], [outside, "eth0", `${OUTSIDE4}/24`]);
  const options = { weft: RELEASED };
  const daemon = await Daemon.start(lab, host, options);
  await daemon.must("network", "create", "-o", "com.docker.network.bridge.name=custom0", "web");
  await daemon.must("sandbox", "create", "--network", "web", "-p", "8080:80", "a");
  await echo(lab, await daemon.enter("a"), 80);
  const table = async (): Promise<string> => ordered(await host.must(["nft", "-s", "list", "table", "inet", "weft"]));
  const before = await table();
  expect(before).toContain("chain tunnel {");
  const gateway = { name: "custom0", kind: "tun", running: false } as LinkInfo;
  expect((await findLeftovers("/nonexistent", [gateway], before)).gateways, "a purge finds it").toEqual(new Set(["custom0"]));
  const monitor = lab.background(host, ["stdbuf", "-oL", "nft", "monitor"]);
  await expect.poll(() => host.must(["nft", "table ip mine; delete table ip mine"]).then(() => monitor.stdout)).toContain("mine");

  options.weft = WEFT;
  await daemon.replace();
  await expect.poll(table).toContain("chain weft_tunnel {");
  const upgraded = await table();
  expect(upgraded.match(/^\t(chain|set|map) (?!weft_)\w+/gm)).toBeNull();
  for (const collection of before.match(/^\t(set|map) [\s\S]*?^\t\}/gm)!) expect(upgraded).toContain(collection.replace(" ", " weft_"));
  expect(await ask(outside, HOST4, 8080)).toBe(OUTSIDE4);

  options.weft = RELEASED;
  await daemon.replace();
  await expect.poll(table).toBe(before);
  expect(await ask(outside, HOST4, 8080)).toBe(OUTSIDE4);

  const transactions = monitor.stdout.split("# new generation").filter((one) => /^delete table inet weft$/m.test(one));
  expect(transactions.length).toBeGreaterThanOrEqual(2);
  for (const one of transactions) expect(one).toMatch(/^add chain inet weft (weft_)?forward /m);
});
