// A laptop that moves: at home and in the cafe, a router at 192.168.1.1 answers names, and each says something else.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";

const lab = new Lab();
afterAll(() => lab.dispose());

test("in another network with the same name server, answers are fresh, and kept while the host stays", async () => {
  const [laptop, home, cafe] = [await lab.host("laptop"), await lab.host("home"), await lab.host("cafe")];
  const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-moves-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, "resolv.conf"), "nameserver 192.168.1.1\n");
  const move = async (to: Host, address: string, nas: string) => {
    await lab.wire([laptop, "wlan0", `${address}/24`], [to, "lan", "192.168.1.1/24"]);
    const server = lab.background(to, ["python3", join(ROOT, "test/support/dns/dns-double.py"), "192.168.1.1", `nas.example=${nas}`]);
    await server.until(/^ready$/m);
    return server;
  };
  const atHome = await move(home, "192.168.1.23", "192.0.2.50");
  const daemon = await Daemon.start(lab, laptop, { args: ["--set", `resolvConf=${join(folder, "resolv.conf")}`] });
  await daemon.must("network", "create", "lab");
  await daemon.must("sandbox", "create", "--network", "lab", "box");
  const box = await daemon.enter("box");
  const look = async (): Promise<string> => (await box.must(["dig", "@127.0.0.11", "+short", "+tries=1", "nas.example"])).trim();
  expect(await look()).toBe("192.0.2.50");
  // Networks and sandboxes of Weft change the host's addresses and routes, and not its way to the server.
  await daemon.must("network", "create", "other");
  await daemon.must("sandbox", "create", "--network", "other", "neighbour");
  expect(await look()).toBe("192.0.2.50");
  expect(atHome.stdout.match(/nas\.example/g)).toHaveLength(1);
  await laptop.ip("link delete wlan0");
  await move(cafe, "192.168.1.23", "192.0.2.99");
  await eventually("the cafe's server is asked", async () => (await look()) === "192.0.2.99");
});
