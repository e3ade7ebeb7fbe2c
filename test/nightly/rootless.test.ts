// Weft as an ordinary user has it, on two hosts with another one between them. Nothing here is root's but the hosts themselves.
//
//   ann's host (192.0.2.1, 2001:db8::1) ── out ── bob's host (198.51.100.1)
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { processOf } from "../../src/netns/process.ts";
import { eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { EDITION } from "../support/packages/partners.ts";
import { User } from "../support/rootless.ts";

const lab = new Lab();
let out: Host;
let [ann, bob]: User[] = [];

const DNS = (address: string): string[] => ["/usr/bin/python3", "test/support/dns/dns-double.py", address];
const ANN = (): string[] => ["--node-name", "ann", "--set", `resolvConf=${join(ann!.home, "resolv.conf")}`];
const SERVER = ["/usr/bin/python3", "-m", "http.server", "80"];
const fetched = async (from: Host, url: string): Promise<string> =>
  (await from.execute(["curl", "-s", "-m", "3", "-o", "/dev/null", "-w", "%{http_code}", url])).stdout;

beforeAll(async () => {
  const [one, two] = [await lab.host("ann"), await lab.host("bob")];
  out = await lab.host("out");
  await lab.wire([one, "eth0", "192.0.2.1/24", "2001:db8::1/64"], [out, "one", "192.0.2.2/24", "2001:db8::2/64"]);
  await lab.wire([two, "eth0", "198.51.100.1/24"], [out, "two", "198.51.100.2/24"]);
  await one.ip("route add default via 192.0.2.2\nroute add default via 2001:db8::2");
  await two.ip("route add default via 198.51.100.2");
  await out.must(["sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward"]);
  [ann, bob] = [await User.on(lab, one), await User.on(lab, two)];
  lab.background(out, DNS("192.0.2.2"));
  lab.background(one, DNS("127.0.0.53"));
  writeFileSync(join(ann.home, "resolv.conf"), "nameserver 192.0.2.66\nnameserver 192.0.2.2\n");
  const waiting = ann.try("weft/bin/weft", "status", "--wait", "50s");
  await Promise.all([ann.startWeft(...ANN()), bob.startWeft("--node-name", "bob")]);
  expect((await waiting).code).toBe(0); // it was there before the daemon
});
afterAll(() => lab.dispose());

it("gives sandboxes their way out, and publishes ports on the host", async () => {
  expect(await ann!.weft("run", "--rm", "--", "ping", "-c", "1", "-w", "5", "192.0.2.2")).toMatch(/ 0% packet loss/);
  await ann!.weft("run", "-d", "--name", "web", "-p", "8080:80", "--", ...SERVER);
  for (const url of ["http://192.0.2.1:8080/", "http://[2001:db8::1]:8080/"]) {
    await eventually(`${url} answers`, async () => (await fetched(out, url)) === "200");
  }
  expect(await fetched(ann!.host, "http://127.0.0.1:8080/")).toBe("200");
});

it("says what --user needs, and ends the jobs of a sandbox", async () => {
  const refused = await ann!.cli(["run", "--rm", "--user", "nobody", "--", "true"]);
  expect(refused.stderr).toMatch(/cannot run as user nobody.*install the package uidmap/);
  expect((await ann!.cli(["doctor"])).stdout).toContain("uidmap");
  await ann!.weft("sandbox", "create", "jobs");
  const pid = Number(await ann!.weft("exec", "jobs", "--", "sh", "-c", "env -i setsid sleep 600 >/dev/null 2>&1 & echo $!"));
  expect(processOf(pid)).not.toBeNull();
  await ann!.weft("rm", "jobs");
  expect(processOf(pid)).toBeNull();
});

it("asks the host's servers for names from the host's network, and follows its file", async () => {
  const resolved = (name: string) => ann!.weft("run", "--rm", "--", "getent", "ahostsv4", name);
  expect(await resolved("one.example")).toMatch(/^192\.0\.2\.99 /); // by the second server, since the first is dead
  writeFileSync(join(ann!.home, "resolv.conf"), "nameserver 127.0.0.53\nsearch\tcorp.example\n");
  await eventually("sandboxes have the host's domain", async () =>
    (await ann!.weft("run", "--rm", "--", "cat", "/etc/resolv.conf")).includes("search corp.example"),
  );
  expect(await resolved("two.example")).toMatch(/^192\.0\.2\.99 /); // by a resolver on the host's loopback
});

it("leads to programs of the host by host-gateway", async () => {
  lab.background(ann!.host, ["python3", "-m", "http.server", "--bind", "::", "5432"]);
  await ann!.weft("network", "create", "--ipv6", "both");
  // Debian 12's pasta leads there by IPv4 alone.
  for (const family of EDITION === "newest" ? ["-4", "-6"] : ["-4"]) {
    const url = ["--network", "both", "--add-host", "pc:host-gateway", "--", "curl", family, "-s", "-m", "3", "http://pc:5432/"];
    await eventually(`the host's program answers to curl ${family}`, async () =>
      (await ann!.try("weft/bin/weft", "run", "--rm", ...url)).stdout.includes("Directory listing"),
    );
  }
});

it("is found without the session's variable, and then starts no second time", async () => {
  const bare = (...args: string[]) => ann!.try("env", "-u", "XDG_RUNTIME_DIR", "weft/bin/weft", ...args);
  expect((await bare("ps")).stdout).toContain(" web ");
  const before = ann!.helpers();
  expect((await bare("daemon", "--rootless")).code).not.toBe(0);
  expect(ann!.helpers()).toEqual(before);
});

it("gives its settings to the daemon, and to no program that is called like it", async () => {
  const folder = join(ann!.home, ".config/weft");
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "weft.json"), "{}");
  expect(await ann!.weft("run", "--rm", "--", "echo", "daemon", "doctor")).toBe("daemon doctor");
  rmSync(folder, { recursive: true });
});

it("refuses ports that it can't have, and says what to do", async () => {
  const refused = async (port: string) => (await ann!.try("weft/bin/weft", "run", "--rm", "-p", port, "--", "true")).stderr;
  expect(await refused("80:80")).toMatch(
    /0\.0\.0\.0:80\/tcp can't be published without root: choose a port from 1024 up, or run `sudo sysctl/,
  );
  expect(await refused("5000-5001:80-81")).toMatch(/publish each port of the range separately/);
  lab.background(ann!.host, ["python3", "-m", "http.server", "9000"]);
  // Attempts would take the port again and again, and pasta looks once a second for free ones that the host uses.
  const open = (): Promise<string> => ann!.weft("run", "--rm", "--network", "host", "--", "ss", "-Hltn");
  await eventually("pasta has seen the host's port", async () => (await open()).includes(":9000 "));
  expect(await refused("9000:80")).toMatch(/port 0\.0\.0\.0:9000\/tcp: address already in use/);
});

it("leaves sandboxes alone while the daemon is killed and started again", async () => {
  await ann!.killWeft();
  await ann!.startWeft(...ANN());
  expect(await ann!.weft("ps")).toMatch(/ web .* Up /);
  await eventually("the port answers", async () => (await fetched(out, "http://192.0.2.1:8080/")) === "200");
});

it("joins hosts of other users by an encrypted overlay", async () => {
  await ann!.weft("cluster", "init");
  await bob!.weft("cluster", "join", "--token", (await ann!.weft("cluster", "token", "worker", "-q")).trim(), "192.0.2.1");
  await ann!.weft("network", "create", "-d", "overlay", "--opt", "encrypted", "shop");
  await ann!.weft("run", "-d", "--name", "db", "--network", "shop", "--", ...SERVER);
  await eventually("bob has the network", async () => (await bob!.weft("network", "ls")).includes(" shop "));
  const [network] = JSON.parse(await bob!.weft("network", "inspect", "shop"));
  expect(Number(network.Options["com.docker.network.driver.mtu"])).toBeLessThan(1450); // the host's interface has 1500
  expect(await bob!.weft("run", "--rm", "--network", "shop", "--", "ping", "-c", "2", "-w", "10", "db")).toMatch(/ 0% packet loss/);
  expect(await bob!.weft("run", "--rm", "--network", "shop", "--", "curl", "-s", "-m", "5", "http://db/")).toContain("Directory listing");
});

it("moves that overlay to TCP when UDP is blocked", async () => {
  const rules =
    "add table ip blocked; add chain ip blocked in { type filter hook input priority 0; }; add rule ip blocked in udp dport { 4500, 7946 } drop";
  await ann!.host.must(["nft", rules]);
  onTestFinished(async () => void (await ann!.host.must(["nft", "delete table ip blocked"])));
  await bob!.weft("run", "--rm", "--network", "shop", "--", "ping", "-c", "2", "-w", "30", "db");
  expect(await bob!.weft("node", "ls", "--format", "{{.Status}} {{.Way}}")).toContain("Ready direct (TCP)");
  expect(await bob!.weft("run", "--rm", "--network", "shop", "--", "curl", "-s", "-m", "5", "http://db/")).toContain("Directory listing");
});

it("tells of a missing daemon, and that root needs no option", async () => {
  const root = await ann!.host.execute(["bin/weft", "daemon", "--rootless"]);
  expect(root.stderr).toMatch(/--rootless is for ordinary users: root runs `weft daemon`/);
  await ann!.stop();
  expect((await ann!.try("weft/bin/weft", "ps")).stderr).toMatch(/cannot reach the weft daemon at unix:.*run\/weft\/weft\.sock/);
  await ann!.startWeft(...ANN());
});

it("leaves nothing when it is purged", async () => {
  expect(ann!.helpers()).toHaveLength(2);
  await ann!.stop();
  await ann!.weft("daemon", "--purge", "-y");
  await eventually("pasta and the namespaces are gone", () => ann!.helpers().length === 0);
  expect((await ann!.host.must(["ss", "-Hltn"])).split("\n").filter((line) => !/:(9000|5432|53) /.test(line))).toEqual([""]);
});
