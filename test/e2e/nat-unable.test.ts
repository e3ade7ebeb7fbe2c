// A host that accepts no packet filter rules: sandboxes reach each other, ports are refused with the reason, and everything works when the
// host is repaired.
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { WEFT } from "../support/daemon.ts";
import { expectRemedy, fromStatus } from "../support/diagnostics.ts";
import { REJECTION, rejectingLibrary } from "../support/firewalls/rulesets.ts";
import type { Host } from "../support/hosts.ts";
import { ask, askBriefly, dual, echo, HOST4, HOST6, OUTSIDE4, OUTSIDE6, routedHost } from "../support/topologies/routed-host.ts";

/** Not a library, but the daemon finds it first under that name. */
const RUBBISH = "not a library\n";

const forwards = (host: Host): Promise<string> => host.must(["cat", "/proc/sys/net/ipv4/conf/eth0/forwarding"]);

it("goes on without rules, says so, and needs no restart when they can be set", async () => {
  const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-nft-`));
  const library = join(folder, "libnftables.so.1");
  writeFileSync(library, RUBBISH);
  const { lab, host, outside, daemon, before, rules } = await routedHost({ env: { LD_LIBRARY_PATH: folder } });
  try {
    await daemon.must("network", "create", ...dual(1), "web");
    expect(await daemon.must("status")).toContain(
      "cannot set nftables rules: networks can't reach anything outside of this host, and no ports are published: libnftables is missing: install nftables",
    );
    await daemon.must("sandbox", "create", "--network", "web", "a");
    await daemon.must("sandbox", "create", "--network", "web", "b");
    const [a, b] = await daemon.enterAll("a", "b");
    await echo(lab, a!, 80);
    const [{ NetworkSettings }] = JSON.parse(await daemon.must("sandbox", "inspect", "a"));
    const { IPAddress, GlobalIPv6Address } = NetworkSettings.Networks.web;
    for (const address of [IPAddress, GlobalIPv6Address]) {
      expect(await ask(b!, address, 80)).not.toBe("");
      expect(await ask(host, address, 80)).not.toBe("");
    }
    // Still closed, because a host that forwards without rules would be open.
    expect(await forwards(host)).toBe("0\n");
    expect(await rules()).toBe(before);
    const state = await daemon.state();
    const refused = await daemon.cli(["sandbox", "create", "--network", "web", "-p", "8080:80", "c"]);
    expect(refused.code).not.toBe(0);
    expect(refused.stderr).toMatch(/ports can't be published on this host: libnftables is missing: install nftables/);
    expect(await daemon.state()).toBe(state);

    rmSync(library); // the host's own is found behind it
    await daemon.must("sandbox", "create", "--network", "web", "-p", "8080:80", "c");
    await echo(lab, await daemon.enter("c"), 80);
    expect(await ask(outside, HOST4, 8080)).toBe(OUTSIDE4);
    expect(await ask(outside, HOST6, 8080)).toBe(OUTSIDE6);
    expect(await forwards(host)).not.toBe("0\n");

    // Published ports stay published, although they don't work at present.
    await daemon.killWeft();
    await host.must(["nft", "delete", "table", "inet", "weft"]);
    writeFileSync(library, RUBBISH);
    await daemon.start();
    expect(await daemon.must("status")).toContain("cannot set nftables rules");
    expect(await forwards(host)).toBe("0\n");
    expect(await askBriefly(outside, HOST4, 8080)).toBe("");
    expect(await daemon.must("port", "c", "80")).toContain("0.0.0.0:8080");
  } finally {
    rmSync(library, { force: true });
    await lab.dispose();
    rmSync(folder, { recursive: true });
  }
});

it("reports a library that rejects its rules before a network needs them", async () => {
  const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-nft-`));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [installed] = /\/\S+\/libnftables\.so\.1$/m.exec(execFileSync("ldconfig", ["-p"], { encoding: "utf8" }))!;
  const library = rejectingLibrary(installed, folder);
  const { lab, host, daemon, rules } = await routedHost({ env: { LD_LIBRARY_PATH: folder } });
  onTestFinished(() => lab.dispose());
  const remedy = "upgrade Weft, or install a version of libnftables";
  const expectProblem = async (text: string): Promise<void> => {
    const doctor = [WEFT, "--socket", daemon.socket, "doctor", "--format", "json"];
    const { code, stdout } = await host.execute(["env", `LD_LIBRARY_PATH=${folder}`, ...doctor]);
    expect(code).toBe(1);
    expect(JSON.parse(stdout).filter(({ Finding }: { Finding: string }) => Finding.includes(REJECTION))).toMatchObject([
      { Level: "problem", Finding: expect.stringContaining(text), Remedy: expect.stringContaining(remedy) },
    ]);
  };
  await expectProblem("cannot set the nftables rules for new networks");
  expect((await daemon.cli(["network", "create", "web"])).stderr).toContain(`${REJECTION}: ${remedy}`);

  await expectRemedy(
    "nftables-failed",
    async () => fromStatus(await daemon.must("status", "--format", "json")),
    async () => {
      await daemon.sigterm();
      rmSync(library);
      await daemon.start();
    },
  );
  await daemon.must("network", "create", "web");
  // This includes the anchor, whose names nft has to parse in a saved ruleset.
  const tables = (await rules()).match(/^table inet weft[\s\S]*?^\}/gm)!.join("\n");
  expect(tables.match(/^\s*(chain|set|map) (?!weft_)\w+/gm)).toBeNull();

  // As after an upgrade of the package.
  rejectingLibrary(installed, folder);
  await expectProblem("after the daemon's next start");
  rmSync(library);
});
