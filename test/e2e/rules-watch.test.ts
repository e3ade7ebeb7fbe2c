// Weft's rules that another program removes are restored at once, after a notice from the kernel. The periodic audit is off in this test.
import { afterEach, beforeEach, expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import type { Host } from "../support/hosts.ts";
import {
  ask,
  askBriefly,
  dual,
  echo,
  HOST4,
  HOST6,
  OUTSIDE4,
  OUTSIDE6,
  PYTHON,
  type RoutedHost,
  routedHost,
} from "../support/topologies/routed-host.ts";

let routed: RoutedHost;
beforeEach(async () => {
  routed = await routedHost({ args: ["--set", "datapath.auditIntervalS=0"] });
  await routed.daemon.must("network", "create", ...dual(1), "web");
  await routed.daemon.must("sandbox", "create", "--network", "web", "-p", "8080:80", "-p", "9000-9999:9000-9999/udp", "a");
});
afterEach(() => routed.lab.dispose());

const nft = (...commands: string[]): Promise<string> => routed.host.must(["nft", "-a", commands.join("; ")]);
const putBack = (): number => routed.daemon.log.split("another program changed the nftables table inet weft").length - 1;

/** Returns how many transactions the namespace's tables have seen (NFT_MSG_GETGEN). */
async function generation(host: Host): Promise<number> {
  const program = `
import socket, struct
s = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, 12)
s.send(struct.pack("=LHHLLBBH", 20, 0xA10, 1, 1, 0, 0, 0, 0))
print(struct.unpack(">L", s.recv(4096)[24:28])[0])`;
  return Number(await host.must([...PYTHON, program]));
}

it("puts back what was flushed, deleted, changed or added, and is itself no cause to look again", async () => {
  const { lab, host, outside, daemon, rules } = routed;
  await echo(lab, await daemon.enter("a"), 80);
  const made = await rules();
  const ours = made.slice(made.indexOf("table inet weft {"));
  const handle = async (): Promise<string> =>
    /iifname @weft_internal drop # handle (\d+)/.exec(await nft("list chain inet weft weft_forward"))![1]!;
  const attacks: (() => Promise<unknown>)[] = [
    () => nft("delete table inet weft"),
    () => nft("delete element inet weft weft_anywhere4 { tcp . 8080 }"),
    () => nft("delete element inet weft weft_ranges6 { udp . ::/0 . 9000-9999 }"),
    async () => nft(`delete rule inet weft weft_forward handle ${await handle()}`),
    () => nft("insert rule inet weft weft_forward accept"),
    () => nft("table inet weft { flags dormant; }"),
  ];
  for (const [index, attack] of attacks.entries()) {
    await attack();
    await eventually(`attack ${index} is undone`, () => putBack() === index + 1);
    // It is logged when it is done, but a second check may still read the table.
    const now = await rules();
    expect([index, now.slice(now.indexOf("table inet weft {"))]).toEqual([index, ours]);
  }
  expect(await ask(outside, HOST4, 8080)).toBe(OUTSIDE4);
  expect(await ask(outside, HOST6, 8080)).toBe(OUTSIDE6);
  // Weft's own changes, and changes of other tables, cause nothing.
  const before = await generation(host);
  await daemon.must("sandbox", "update", "--publish-add", "8081:80", "a");
  const own = (await generation(host)) - before;
  await nft("add table inet other; add set inet other s { type ipv4_addr; elements = { 192.0.2.7 } }");
  // The previous notice caused no action.
  await nft("add element inet weft weft_bridges { weft-t-other }");
  await eventually("the last change is undone", () => putBack() === attacks.length + 1);
  expect(own).toBe(1);
  expect(await generation(host)).toBeLessThanOrEqual(before + own + 4);
  await daemon.law();
});

it("on a busy table, and where notices are lost", async () => {
  const { lab, host, outside, daemon, rules } = routed;
  await echo(lab, await daemon.enter("a"), 80);
  const ours = async (): Promise<string> => ((await rules()).match(/^table inet weft \{\n[\s\S]*?^\}$/m) ?? [""])[0];
  const led = () => eventually("ports are led again", async () => (await askBriefly(outside, HOST4, 8080)) === OUTSIDE4);
  const attacker = `
import subprocess, time
for what in ("flush set inet weft weft_bridges", "delete table inet weft", "flush ruleset") * 2:
    subprocess.run(["nft", what], stderr=subprocess.DEVNULL); time.sleep(0.2)`;
  const settled = await ours();
  const attack = lab.background(host, [...PYTHON, attacker]);
  for (let n = 0; !attack.over; n++) {
    await daemon.must("network", "create", "--subnet", `10.81.${n % 200}.0/24`, "come");
    await daemon.must("network", "rm", "come");
  }
  await led();
  // A removed network's interface may count as an uplink until the kernel's notice of its removal has been handled.
  await expect.poll(ours, { interval: 100 }).toBe(settled);
  // Notices that come while the daemon is stopped exceed the socket's buffer, and the removal is the last one.
  const many = Array.from({ length: 16_000 }, (_, n) => `10.9.${n >> 8}.${n & 255}`).join(", ");
  const flood = [
    `table inet busy {\nset s { type ipv4_addr; }\n}`,
    ...Array(4).fill(`add element inet busy s { ${many} }\nflush set inet busy s`),
  ];
  process.kill(daemon.pid, "SIGSTOP");
  for (const input of [...flood, "flush ruleset"]) await host.must(["nft", "-f", "-"], { input: `${input}\n` });
  process.kill(daemon.pid, "SIGCONT");
  await led();
  expect(await ask(outside, HOST6, 8080)).toBe(OUTSIDE6);
  expect(await ours()).toBe(settled);
  // As the next daemon does, which knows nothing of this.
  await daemon.killWeft();
  await host.must(["nft", "flush", "ruleset"]);
  await daemon.start();
  expect(await ours()).toBe(settled);
  await daemon.law();
});

it("loads a ruleset that was saved while the daemon runs, and keeps one anchor after a kill", async () => {
  const { lab, host, outside, daemon } = routed;
  await echo(lab, await daemon.enter("a"), 80);
  const saved = await host.must(["nft", "list", "ruleset"]);
  expect(saved).toMatch(/^table inet weft_anchor .*\n\s+flags owner\n[^}]*elements = \{ "br-/m);
  await host.must(["nft", "-f", "-"], { input: `flush ruleset\n${saved}` });
  expect(await ask(outside, HOST4, 8080)).toBe(OUTSIDE4);
  expect(await host.must(["nft", "list", "tables"])).not.toMatch(/weft_anchor$/m);
  await daemon.killWeft();
  expect((await host.must(["nft", "list", "tables"])).match(/weft.*/g)?.sort()).toEqual(["weft", "weft_anchor "]);
});

it("leads UDP flows to their sandbox that began while the rules were missing", async () => {
  const { lab, host, outside, daemon } = routed;
  await echo(lab, await daemon.enter("a"), 9000, "udp");
  const client = `
import socket, sys
s = socket.socket(socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET, socket.SOCK_DGRAM); s.settimeout(0.05)
while True:
    s.sendto(b"x", (sys.argv[1], 9000)); print("sent", flush=True)
    try: s.recv(99); print("answered", flush=True); break
    except TimeoutError: pass`;
  process.kill(daemon.pid, "SIGSTOP");
  await host.must(["nft", "flush", "ruleset"]);
  const clients = [HOST4, HOST6].map((address) => lab.background(outside, [...PYTHON, client, address]));
  await Promise.all(clients.map((one) => one.until(/(sent\n){3}/))).finally(() => process.kill(daemon.pid, "SIGCONT"));
  await Promise.all(clients.map((one) => one.until(/answered/)));
});
