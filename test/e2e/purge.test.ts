// `weft daemon --purge`: afterwards the host is as before, whatever is left of the daemon's state.
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { Daemon, eventually, WEFT } from "../support/daemon.ts";
import { Fate } from "../support/failures/fate.ts";
import { type Host, Lab, namespaceMounts } from "../support/hosts.ts";
import { furnish } from "../support/worlds/choice.ts";

const lab = new Lab();
afterAll(() => lab.dispose());

/** Returns everything that a daemon could leave on a host, as one text. */
async function picture(host: Host): Promise<string> {
  const look = (command: string) => host.must(["sh", "-c", command]);
  return [
    await look("ip -o link | cut -d: -f2- | sed 's/qlen.*//'"),
    await look("ip -o address | cut -d: -f2- | sed 's/valid_lft.*//'"),
    await look("ip route show table all; ip -6 route show table all; ip rule; ip -6 rule"),
    await look("nft list ruleset"),
    await look("sysctl -a --pattern 'net.ipv4.ip_forward$|forwarding$|accept_ra$|accept_redirects$|route_localnet$' 2>/dev/null | sort"),
  ].join("\n---\n");
}

const purgeArgv = ({ stateDir, socket }: Daemon, ...args: string[]) => [
  ...[WEFT, "daemon", "--state-dir", stateDir, "--socket", socket],
  ...["--purge", ...args],
];
const purge = (daemon: Daemon, ...args: string[]) => daemon.host.execute(purgeArgv(daemon, ...args));

/** Networks of every kind, sandboxes in Weft's namespaces and in the user's, and a published port. */
async function settle(name: string): Promise<{ daemon: Daemon; before: string; outer: Host; outerBefore: string }> {
  const host = await lab.host(name);
  const outer = await lab.host(`${name}u`);
  await host.must(["nft", "add", "table", "inet", "other"]);
  await host.ip("link add up0 type veth peer name up1\nlink set up0 up\nlink set up1 up");
  await furnish(lab, host);
  // The kernel reports a link's carrier up to a second later.
  for (const link of ["up0", "up1"]) await expect.poll(() => host.must(["ip", "link", "show", link])).toContain("state UP");
  const [before, outerBefore] = [await picture(host), await picture(outer)];
  const daemon = await Daemon.start(lab, host);
  await daemon.must("network", "create", "--subnet", "10.83.0.0/24", "--ipv6", "--subnet", "fd83::/64", "net");
  await daemon.must("network", "create", "--subnet", "10.84.0.0/24", "-o", "com.docker.network.bridge.name=custom0", "named");
  await daemon.must("sandbox", "create", "--network", "net", "-p", "8080:80", "a");
  await daemon.must("sandbox", "create", "--network", "named", "--netns", outer.path, "b");
  expect(await picture(host)).not.toBe(before);
  expect(await picture(outer)).not.toBe(outerBefore);
  return { daemon, before, outer, outerBefore };
}

test("leaves the host as it was, and says what it removed", async () => {
  const { daemon, before, outer, outerBefore } = await settle("p");
  const running = await purge(daemon, "--yes");
  expect([running.code, running.stderr]).toEqual([
    1,
    expect.stringMatching(/a weft daemon \(pid \d+\) uses state directory .*: stop it first/),
  ]);
  await daemon.killWeft();
  // Such routes lead to other hosts, and no interface of Weft's takes them with it.
  await daemon.host.ip(
    "route add unreachable 10.244.0.0/16 proto 87 metric 4294967295\nroute add unreachable fd44::/48 proto 87 metric 4294967295",
  );
  const refused = await purge(daemon);
  expect([refused.code, refused.stderr]).toEqual([1, "weft: purge has been cancelled\n"]);

  const { code, stdout, stderr } = await purge(daemon, "-y");
  expect([code, stderr]).toEqual([0, ""]);
  for (const what of ["interface custom0", "nftables table inet weft", "state directory", "interface eth0", "network namespace"]) {
    expect(stdout).toContain(`removed ${what}`);
  }
  expect(await picture(daemon.host)).toBe(before);
  expect(await picture(outer)).toBe(outerBefore);
  expect([existsSync(daemon.stateDir), namespaceMounts(daemon.stateDir)]).toEqual([false, []]);
  expect(await purge(daemon, "-y")).toMatchObject({ code: 0, stdout: "", stderr: "" });
});

test("ends the programs of sandboxes gracefully, no others, and names those in its namespaces", async () => {
  const { daemon, before } = await settle("r");
  const trap = "trap 'echo ended >&2; exit' TERM; echo up; while :; do sleep 0.1; done";
  const polite = daemon.host.background([WEFT, "--socket", daemon.socket, "run", "--network", "net", "--", "sh", "-c", trap]);
  await polite.until(/up/);
  await daemon.must("run", "-d", "--name", "stubborn", "--network", "net", "--", "env", "-i", "/bin/sleep", "1000");
  await daemon.must("run", "-d", "--name", "loose", "--network", "host", "--", "sleep", "1000");
  const programs = await Promise.all(["stubborn", "loose"].map(async (name) => (await daemon.sandbox(name)).program!.pid));
  const guest = (await daemon.enter("a")).background(["sleep", "1000"]);
  const other = daemon.host.background(["sleep", "1000"]);
  await eventually("both sleep", () => [guest, other].every(({ pid }) => readFileSync(`/proc/${pid}/comm`, "utf8") === "sleep\n"));
  await daemon.killWeft();

  const { code, stdout } = await purge(daemon, "-y");
  const [, ended] = /^ended the programs of sandboxes: (.*)$/m.exec(stdout)!;
  expect(ended!.split(", ")).toEqual(expect.arrayContaining(programs.map(String)));
  await polite.until(/ended/);
  expect(programs.filter((pid) => existsSync(`/proc/${pid}`))).toEqual([]);
  expect([guest.over, other.over]).toEqual([false, false]);
  expect(stdout).toMatch(
    new RegExp(`programs that Weft didn't start are running in .*: ${guest.pid} \\(sleep\\): end them with \`kill ${guest.pid}\`\n`),
  );
  expect(code).toBe(0);
  await Promise.all([guest.end(), other.end()]);
  expect(await picture(daemon.host)).toBe(before);
});

test("leaves the rules and forwarding to another daemon that runs", async () => {
  const host = await lab.host("two");
  const first = await Daemon.start(lab, host);
  await first.must("sandbox", "create", "-p", "8080:80", "a");
  const before = await picture(host);
  const second = await Daemon.start(lab, host);
  expect(await second.must("status")).toMatch(/the daemon \S+ \(pid \d+\) has this host's rules: stop it/);
  expect(await second.sigterm()).toBe(0);
  const { code, stdout } = await purge(second, "-y");
  expect([code, stdout]).toEqual([
    0,
    expect.stringMatching(/^keeping the nftables table inet weft and the forwarding settings: the daemon \S+ \(pid/),
  ]);
  expect(await picture(host)).toBe(before);
});

test("does so where the store is damaged and half of the state is gone, though it is killed again and again", async () => {
  const { daemon, before } = await settle("q");
  await daemon.killWeft();
  const [store, forwarding] = ["store.lmdb", "forwarding.json"].map((name) => join(daemon.stateDir, name)) as [string, string];
  writeFileSync(store, Buffer.alloc(readFileSync(store).length, 0xa5));
  expect(existsSync(forwarding)).toBe(true);
  rmSync(join(daemon.stateDir, "sandboxes"), { recursive: true });
  // Kills the purge before its first call, the next one before its second, and so on until one succeeds.
  const fate = new Fate();
  let stdout = "";
  let kills = 0;
  for (let over = false; !over; kills++) {
    fate.decide(kills);
    const outcome = await daemon.host.execute(purgeArgv(daemon, "-y"), { env: fate.env });
    stdout += outcome.stdout;
    over = outcome.code !== 137;
    if (over) expect(outcome).toMatchObject({ code: 0, stderr: "" });
  }
  fate.dispose();
  expect(kills).toBeGreaterThan(4);
  expect(stdout).toContain("the store");
  expect(await picture(daemon.host)).toBe(before);
  expect(existsSync(daemon.stateDir)).toBe(false);
});

test("takes the default folder of the socket, which a stopped daemon leaves empty; not with something in it", async () => {
  const host = await lab.host("d");
  const left = async (file: string, socket = "/run/weft/weft.sock"): Promise<string> => {
    const purge = `'${WEFT}' daemon --purge -y --state-dir /run/none --socket ${socket}`;
    const script = `mount -t tmpfs none /run && mkdir /run/weft && ${file} && ${purge} >&2 && ls /run`;
    return host.must(["unshare", "--mount", "sh", "-c", script]);
  };
  expect(await left("true")).toBe("");
  expect(await left("true", "/run/other.sock")).toBe("");
  expect((await left("touch /run/weft/other")).trim()).toBe("weft");
});
