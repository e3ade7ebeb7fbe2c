// A neighbour that takes an allowed client's address and port, while the kernel or the engine forwards that client's flow.
// test/datapath/borrowed.test.ts has the other ways to try this.
import { expect, onTestFinished, test } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { byKernel } from "../support/traffic/arrivals.ts";

const [DB, WEB, DB_MAC] = ["10.63.0.5", "10.63.0.6", "02:00:00:00:00:05"];
const SERVER = `
import socket
s = socket.socket(2, 2); s.bind(("", 9000)); print("ready", flush=True)
while True: print(s.recv(99).decode(), flush=True)`;
const CLIENT = `
import socket, sys
s = socket.socket(2, 2); s.bind(("${WEB}", 40000)); s.sendto(sys.argv[1].encode(), ("${DB}", 9000))`;

test.each([true, false])("a sandbox with --ingress gets nothing from it (datapath.kernel=%s)", async (kernel) => {
  const lab = new Lab();
  onTestFinished(() => lab.dispose());
  const daemon = await Daemon.start(lab, await lab.host("h"), { args: kernel ? [] : ["--set", "datapath.kernel=false"] });
  await daemon.must("network", "create", "--subnet", "10.63.0.0/24", "shop");
  await daemon.must("sandbox", "create", "--network", `shop,ip=${WEB}`, "web");
  await daemon.must("sandbox", "create", "--network", `shop,ip=${DB},mac=${DB_MAC}`, "--ingress", "web", "db");
  await daemon.must("sandbox", "create", "--network", "shop", "guest");
  const [db, web, guest] = await daemon.enterAll("db", "web", "guest");
  await guest!.ip(`address add ${WEB}/32 dev eth0\nneighbor replace ${DB} lladdr ${DB_MAC} dev eth0`);
  const server = lab.background(db!, ["python3", "-c", SERVER]);
  await server.until(/ready/);
  await eventually("the flow is open", async () => {
    await web!.must(["python3", "-c", CLIENT, "web"]);
    return server.stdout.includes("web") && (!kernel || (await byKernel(daemon)) > 0);
  });
  await guest!.must(["python3", "-c", CLIENT, "guest"]);
  await eventually("the engine refuses it", async () => (await daemon.drops())["ingress-denied"] === 1);
  await web!.must(["python3", "-c", CLIENT, "last"]);
  await server.until(/last/);
  expect(server.stdout).not.toContain("guest");
});
