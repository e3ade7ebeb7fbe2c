// `weft gvproxy` joins a cluster from behind pasta's address translation. The cluster has one server, which talks to no other host before.
//
//   a (10.79.0.1) ══ the user's host (10.79.0.21) ── pasta ── weft gvproxy (192.0.0.2)
import { readdirSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { Gvproxy } from "../support/machines/gvproxy.ts";
import { User } from "../support/rootless.ts";
import { addressOf, joined } from "../support/topologies/cluster-hosts.ts";

const PLACE = 20;

const lab = new Lab();
let server: Daemon;
let user: User;

/** Asks the daemon of `weft gvproxy`. */
async function weft(...args: readonly string[]): Promise<string> {
  const run = join(user.home, "run");
  const folder = readdirSync(run).find((name) => name.startsWith("weft-gvproxy"))!;
  return await user.weft("--socket", join(run, folder, "weft.sock"), ...args);
}

beforeAll(async () => {
  const { daemons, link } = await joined(lab, 1);
  server = daemons[0]!;
  await server.must("network", "create", "-d", "overlay", "--opt", "encrypted", "safe");
  const host = await lab.host("home");
  await lab.wire([host, "eth0", `${addressOf(PLACE)}/24`], [link, "home"]);
  await link.ip("link set home master br0");
  await host.ip(`route add default via ${addressOf(0)}`);
  user = await User.on(lab, host);
  await Gvproxy.start(user, "weft");
});
afterAll(() => lab.dispose());

it("joins, and its sandboxes are on the cluster's encrypted networks", async () => {
  const token = (await server.must("cluster", "token", "worker", "-q")).trim();
  expect(await weft("cluster", "join", "--token", token, addressOf(0))).toBe("This host has joined the cluster as a worker.");
  await weft("sandbox", "create", "--network", "safe", "inside");
  await server.must("sandbox", "create", "--network", "safe", "outside");
  await eventually("an answer from inside", async () => {
    return (await server.cli(["exec", "outside", "ping", "-c", "1", "-W", "1", "inside"])).code === 0;
  });
  expect(await server.must("node", "ls", "--format", "{{.Hostname}}")).toBe(`a\ngvproxy-${hostname()}`);
});
