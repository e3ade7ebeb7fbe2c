// `weft connections --cluster` on a manager of a cluster that has a host behind a NAT.
import { afterAll, expect, it } from "vitest";
import { Lab } from "../support/hosts.ts";
import { natCluster } from "../support/topologies/nat-cluster.ts";
import { TALKER, WATCHING_SERVER } from "../support/traffic/echo-programs.ts";

const lab = new Lab();
afterAll(() => lab.dispose());

it("names that host, and shows the connections of the others", async () => {
  const { a, b } = await natCluster(lab);
  await a.must("sandbox", "create", "--network", "shop", "web");
  await b.must("sandbox", "create", "--network", "shop", "db");
  await lab.background(await b.enter("db"), ["python3", "-c", WATCHING_SERVER, "5432"]).until(/serving/);
  const address = (await b.json("inspect", "db"))[0].NetworkSettings.Networks.shop.IPAddress;
  const talker = lab.background(await a.enter("web"), ["python3", "-c", TALKER, address, "5432"]);
  await talker.until(/open/);

  const { stdout, stderr } = await a.cli(["connections", "--cluster"]);
  expect(stderr).toMatch(/^weft: host c is missing: it is behind a NAT[^\n]+\n$/);
  expect(stdout).toMatch(/^web +db on b +5432\/tcp +1 /m);
  await talker.end("SIGKILL");
});
