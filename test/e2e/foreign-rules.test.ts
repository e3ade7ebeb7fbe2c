// A firewall of another program blocks packets of sandboxes. The daemon names it, and the command that it shows opens it.
import { expect, it } from "vitest";
import { expectRemedy, fromStatus } from "../support/diagnostics.ts";
import { ask, askBriefly, dual, echo, OUTSIDE4, routedHost } from "../support/topologies/routed-host.ts";

it("names a firewall that stops networks, and how to open it", async () => {
  const { lab, host, outside, daemon } = await routedHost();
  try {
    await host.must(["nft", "add table inet fw; add chain inet fw f { type filter hook forward priority 0; policy drop; }"]);
    await daemon.must("network", "create", ...dual(1), "web");
    await daemon.must("sandbox", "create", "--network", "web", "a");
    const a = await daemon.enter("a");
    await echo(lab, outside, 7000);
    expect(await askBriefly(a, OUTSIDE4, 7000)).toBe("");
    const status = async () => fromStatus(await daemon.must("status", "--format", "json"));
    const allow = () => expectRemedy("firewall-blocks-network", status, ({ steps }) => host.must(["sh", "-ec", steps[0]!.text]));
    const { remedy } = await allow();
    expect(await ask(a, OUTSIDE4, 7000)).not.toBe("");

    // The rules end with the network, unless it names its interface.
    const caveat = /recreated.* needs new rules, unless .* option (\S+)$/;
    const [, key] = caveat.exec(remedy)!;
    const recreate = async () => {
      await daemon.must("network", "disconnect", "web", "a");
      await daemon.must("network", "rm", "web");
      await daemon.must("network", "create", ...dual(1), "-o", `${key}=br-shop`, "web");
      await daemon.must("network", "connect", "web", "a");
    };
    await recreate();
    expect((await allow()).remedy).not.toMatch(caveat);
    await recreate();
    expect(await ask(a, OUTSIDE4, 7000)).not.toBe("");
  } finally {
    await lab.dispose();
  }
});
