// The image with packaging/compose.yaml, on a host that only has Docker.
import { expect, it } from "vitest";
import { expectRemedy, fromStatus } from "../support/diagnostics.ts";
import { installationJourney, WAITING } from "../support/stock/installation-journey.ts";
import { BY_COMPOSE } from "../support/stock/installations.ts";

installationJourney(BY_COMPOSE, (machine) => {
  it("has the fast path, and says how to write a project's files", async () => {
    const a = machine();
    expect(await a.must("weft info")).toMatch(/known flows +in the kernel/);
    const [, weft] = /with `(docker run .*)`/.exec((await a.type("cd shop && weft policy suggest shop --write")).output)!;
    await a.must(`cd shop && ${weft} policy suggest shop --write && rm -f compose.override.yaml`);
  });

  it("doesn't claim to observe without the Compose file", async () => {
    const a = machine();
    await a.must("docker run -d --name bare --privileged weft && docker exec bare weft status --wait 90s");
    for (const words of ["observe on", "connections", "doctor"])
      expect((await a.type(`docker exec bare weft ${words}`)).output.replace(/\s+/g, " ")).toContain("can't see the host's Docker");
    await a.must("docker rm -f bare");
  });

  it("names a web UI that has taken port 80 while it was stopped", async () => {
    const a = machine();
    await a.must("docker stop weft && docker run -d --name ui --network host nginx && docker restart weft && weft status --wait 90s");
    await expect.poll(() => a.must("weft status"), WAITING).toContain("gets no clients");
    await expectRemedy(
      "port-hides-program",
      async () => fromStatus(await a.must("weft status --format json")),
      async () => {
        expect(await a.must("sudo ss -lntup sport = :80")).toContain("httpd");
        await a.must("docker rm -f ui");
      },
    );
  });
});
