// `weft connections --cluster` on a manager of a cluster that also has a host of an earlier version, and one behind a NAT.
import { afterAll, expect, it, vi } from "vitest";
import { Lab } from "../support/hosts.ts";
import { mixedCluster } from "../support/packages/mixed-cluster.ts";
import { TALKER, WATCHING_SERVER } from "../support/traffic/echo-programs.ts";

// The first run builds the earlier version.
vi.setConfig({ testTimeout: 1_800_000 });

const lab = new Lab();
afterAll(() => lab.dispose());

it("names both, shows what others know of them, and has the first one once it is upgraded", async () => {
  const { a, b, upgrade } = await mixedCluster(lab);
  await a.must("sandbox", "create", "--network", "shop", "web");
  await b.must("sandbox", "create", "--network", "shop", "db");
  await lab.background(await b.enter("db"), ["python3", "-c", WATCHING_SERVER, "5432"]).until(/serving/);
  const address = (await b.json("inspect", "db"))[0].NetworkSettings.Networks.shop.IPAddress;
  const talker = lab.background(await a.enter("web"), ["python3", "-c", TALKER, address, "5432"]);
  await talker.until(/open/);

  const before = await a.cli(["connections", "--cluster"]);
  expect(before.stderr).toMatch(
    /^weft: host b is missing: .* doesn't support this call, because it runs a different version of Weft: install the same version/m,
  );
  expect(before.stderr).toMatch(/^weft: host c is missing: it is behind a NAT/m);
  expect(before.stdout).toMatch(/^web +db on b +5432\/tcp +1 /m);
  await upgrade();
  const after = await a.cli(["connections", "--cluster"]);
  expect(after.stderr).toMatch(/^weft: host c is missing: [^\n]+\n$/);
  expect(after.stdout).toMatch(/^web +db on b +5432\/tcp +1 /m);
  await talker.end("SIGKILL");
});
