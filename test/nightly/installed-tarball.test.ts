// The tarball as a service, for distributions without apt.
import { expect, it } from "vitest";
import { OLD_CPU, wrapNode } from "../support/failures/old-cpu.ts";
import { installationJourney } from "../support/stock/installation-journey.ts";
import { BY_TARBALL } from "../support/stock/installations.ts";

installationJourney(BY_TARBALL, (machine) => {
  it("has the TCP module and its licences", async () => {
    await machine().system.must("sh", "-ec", 'cd "$(npm root --global)/weft/build"; test -s wasm/tcp.wasm; grep ^smoltcp LICENSES.tcp');
  });

  it("refuses an ordinary user, wrong settings, and a removal while Docker needs it", async () => {
    const a = machine();
    expect((await a.type("weft daemon --install")).output).toContain("only root can install");
    expect((await a.type("sudo weft daemon --uninstall")).output).toContain("docker compose --project-name shop stop");
    await a.addSettings({ vxlanPort: "many" });
    expect((await a.type("sudo weft daemon --install")).output).toContain("vxlanPort");
    await a.addSettings({ vxlanPort: undefined });
    expect(await a.must("weft status")).toMatch(/^state +serving/);
  });

  it("names a CPU without SSE4.1, and replaces the file for networkd of an earlier version", async () => {
    const { system } = machine();
    const [node, file] = ["/usr/local/bin/old-node", "/usr/local/lib/systemd/network/05-weft.network"];
    await system.must("sh", "-ec", `${wrapNode("/usr/local/bin/node", node)}; echo earlier >${file}; systemctl stop weft`);
    const { code, output } = await system.run("sh", "-c", `"$(npm root --global)/weft/bin/service" install ${node}`);
    expect([code, output]).toEqual([1, expect.stringMatching(OLD_CPU)]);
    expect(await system.must("systemctl", "show", "--value", "--property=ExecMainStatus", "weft.service")).toBe("78");
    expect(await system.must("cat", file)).toContain("Unmanaged=yes");
    await system.must("sh", "-ec", `weft daemon --install; rm ${node}; weft status --wait 90s`);
  });
});
