// Faults between hosts of a cluster that has a host behind a NAT.
import { afterAll, expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { natCluster } from "../support/topologies/nat-cluster.ts";

const lab = new Lab();
afterAll(() => lab.dispose());

it("are refused there with the reason, and hit the other hosts", async () => {
  const { a, b, c } = await natCluster(lab, ["--set", "faults.allowed=true"]);
  for (const [daemon, name] of [
    [a, "web"],
    [b, "db"],
    [c, "far"],
  ] as const)
    await daemon.must("sandbox", "create", "--network", "shop", name);
  const partition = async (other: string): Promise<string> => (await a.cli(["fault", "partition", "web", other, "--for", "1m"])).stderr;
  const address = (await b.json("inspect", "db"))[0].NetworkSettings.Networks.shop.IPAddress;
  const web = await a.enter("web");
  await eventually("web reaches db", () => web.reaches(address, ["-w", "1"], 1));

  expect(await partition("far")).toContain(
    "host c refuses it or can't be reached: this host can't connect to it, for example because of a NAT",
  );
  expect(await web.reaches(address, [], 1)).toBe(true);
  await eventually("the fault begins", async () => (await partition("db")) === "weft: no traffic passes between web and db (host b)\n");
  expect(await web.reaches(address, ["-w", "1"], 1)).toBe(false);
  await a.must("fault", "rm", "--all");
  await eventually("web reaches db", () => web.reaches(address, ["-w", "1"], 1));
});
