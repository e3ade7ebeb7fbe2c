// The tarball as a service, for distributions without apt.
import { expect, it } from "vitest";
import { installationJourney } from "../support/stock/installation-journey.ts";
import { BY_TARBALL } from "../support/stock/installations.ts";

installationJourney(BY_TARBALL, (machine) => {
  it("refuses an ordinary user, wrong settings, and a removal while Docker needs it", async () => {
    const a = machine();
    expect((await a.type("weft daemon --install")).output).toContain("only root can install");
    expect((await a.type("sudo weft daemon --uninstall")).output).toContain("docker compose --project-name shop down");
    await a.addSettings({ vxlanPort: "many" });
    expect((await a.type("sudo weft daemon --install")).output).toContain("vxlanPort");
    await a.addSettings({ vxlanPort: undefined });
    expect(await a.must("weft status")).toMatch(/^state +serving/);
  });
});
