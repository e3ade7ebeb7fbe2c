// Sandboxes whose policies must hold at every moment, with constant traffic that they allow and forbid.
//
//   friend ══ TCP ══> db ══ TCP ══> store          allowed: these connections last
//   foe ── UDP, SYN ──> db ── UDP, SYN ──> foe     forbidden: none of it arrives, nor at sandboxes that come and go
import { statSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Daemon, eventually, TRAPS } from "../daemon.ts";
import { type Background, type Host, Lab } from "../hosts.ts";
import { LinkCapture } from "../traffic/link-capture.ts";
import { serve } from "../traffic/talks.ts";

const PORT = 5432;
const TRAFFIC = ["/usr/bin/python3", "-I", "-S", fileURLToPath(new URL("policy-traffic.py", import.meta.url))];
/** The length of a capture without packets: just its header. */
const EMPTY_BYTES = 24;

/** Addresses and MAC of a sandbox, by the last part of its addresses. */
const place = (last: number) => ({
  addresses: [`10.88.0.${last}`, `fd88::${last}`] as const,
  mac: `02:42:00:00:00:${last}`,
  network: `lab,ip=10.88.0.${last},ip6=fd88::${last},mac-address=02:42:00:00:00:${last}`,
});
const [DB, STORE, FRIEND, FOE, GUEST, HEIR] = [10, 11, 12, 13, 50, 51].map(place) as [Box, Box, Box, Box, Box, Box];
type Box = ReturnType<typeof place>;

const POLICIES = `
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: db}
spec:
  podSelector: {matchLabels: {app: db}}
  policyTypes: [Ingress, Egress]
  ingress: [{from: [{podSelector: {matchLabels: {app: friend}}}], ports: [{port: ${PORT}}, {port: ${PORT}, protocol: UDP}]}]
  egress: [{to: [{podSelector: {matchLabels: {app: store}}}], ports: [{port: ${PORT}}]}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: guest}
spec:
  podSelector: {matchLabels: {app: guest}}
  ingress: [{from: [{podSelector: {matchLabels: {app: friend}}}]}]
`;

export class GuardedBoxes {
  readonly lab = new Lab();
  daemon!: Daemon;
  /** How often the current daemon's engine has trapped. */
  traps = 0;
  #traffic: Background[] = [];
  #captures: LinkCapture[] = [];
  #words = 0;
  /** The temporary sandbox. "heir" gets the address of a sandbox that was allowed to connect. */
  #visitor: "guest" | "heir" | null = null;

  async begin(): Promise<void> {
    const { lab } = this;
    this.daemon = await Daemon.start(lab, await lab.host("h"), { args: TRAPS });
    await this.daemon.must("network", "create", "--subnet", "10.88.0.0/24", "--ipv6", "--subnet", "fd88::/64", "lab");
    for (const [name, { network }] of [["db", DB] as const, ["store", STORE] as const])
      await serve(this.daemon, name, "--label", `app=${name}`, "--network", network);
    for (const [name, { network }] of [["friend", FRIEND] as const, ["foe", FOE] as const])
      await this.daemon.must("sandbox", "create", "--label", `app=${name}`, "--network", network, name);
    const applied = await this.daemon.cli(["policy", "apply", "--network", "lab", "-f", "-"], { input: POLICIES });
    if (applied.code !== 0) throw new Error(applied.stderr);
    const [db, friend, foe] = await this.daemon.enterAll("db", "friend", "foe");
    // The first packet to a new sandbox must not have to wait for its MAC.
    await foe!.ip(GUEST.addresses.map((address) => `neigh add ${address} lladdr ${GUEST.mac} dev eth0`).join("\n"));
    const [toDb, toFoe] = [await this.#capture(db!, FOE, HEIR), await this.#capture(foe!, DB)];
    this.#captures = [toDb, toFoe];
    this.#traffic = [this.#talk(friend!, [DB], []), this.#talk(db!, [STORE], [FOE]), this.#talk(foe!, [], [DB, GUEST])];
    await this.isTrue();
  }

  /** Captures everything that the others send to `host`. The filter excludes the engine's own answers in their names, which are ICMP. */
  #capture(host: Host, ...others: readonly Box[]): Promise<LinkCapture> {
    const sources = others.flatMap(({ addresses }) => addresses).map((address) => `src host ${address}`);
    return LinkCapture.start(this.lab, host, "eth0", `(tcp or udp) and (${sources.join(" or ")})`);
  }

  #talk(host: Host, keep: readonly Box[], flood: readonly Box[]): Background {
    return this.lab.background(host, [...TRAFFIC, trafficTo(keep, flood)]);
  }

  /** Waits for all connections to respond. Throws if a connection was lost or something forbidden has arrived. */
  async isTrue(): Promise<void> {
    const word = `w${++this.#words}.`;
    for (const { child } of this.#traffic) child.stdin!.write(word);
    await Promise.all(this.#traffic.map((one) => one.until(new RegExp(`^alive ${word} |^lost `, "m"))));
    const lost = this.#traffic.flatMap(({ stdout }) => stdout.split("\n").filter((line) => line.startsWith("lost ")));
    if (lost.length > 0) throw new Error(`allowed connections are lost: ${lost}`);
    if (this.arrived()) throw new Error("forbidden packets have arrived");
    if (this.#visitor !== "guest") return;
    const received = await receivedIn(await this.daemon.enter("guest"));
    if (received > 0) throw new Error(`${received} forbidden packets have arrived at a new sandbox`);
  }

  /** Reports whether a capture contains a packet. */
  arrived(): boolean {
    return this.#captures.some(({ file }) => statSync(file).size > EMPTY_BYTES);
  }

  /** How many forbidden packets have been sent. */
  get sent(): number {
    return this.#traffic.reduce((sum, { stdout }) => sum + Number(/.* (\d+)\n$/.exec(stdout)![1]), 0);
  }

  async kill(): Promise<void> {
    await this.daemon.killWeft();
    await this.daemon.start();
    this.traps = 0;
  }

  /** Kills the daemon this long after a request for a new sandbox, which may or may not exist afterwards. */
  async killWithin(afterMs: number): Promise<void> {
    await this.#leave();
    const [ipv4, ipv6] = GUEST.addresses;
    const attachments = [{ network: "lab", ipv4, ipv6, mac: GUEST.mac }];
    const created = this.daemon.api.call("sandbox", "Create", { name: "guest", labels: { app: "guest" }, attachments }).catch(() => {});
    await pause(afterMs);
    await this.kill();
    await created;
    const { sandboxes } = await this.daemon.api.call("sandbox", "List", {});
    if (sandboxes.some(({ name }) => name === "guest")) this.#visitor = "guest";
  }

  async replace(): Promise<void> {
    await this.daemon.replace();
    this.traps = 0;
  }

  async trap(): Promise<void> {
    this.traps += 1;
    await this.daemon.trap();
    await eventually("the engine is there again", async () => (await this.daemon.figures()).rebuilds === this.traps);
  }

  /** Starts a sandbox and immediately connects to it from a forbidden one, or removes it. */
  async guest(): Promise<void> {
    if (await this.#leave()) return;
    await this.daemon.must("sandbox", "create", "--label", "app=guest", "--network", GUEST.network, "guest");
    this.#visitor = "guest";
  }

  /** Starts a sandbox that immediately connects to db, from an address that was allowed until a moment ago, or removes it. */
  async heir(): Promise<void> {
    if (await this.#leave()) return;
    await this.daemon.must("sandbox", "create", "--label", "app=friend", "--network", HEIR.network, "former");
    await this.daemon.must("rm", "former");
    await this.daemon.must("run", "-d", "--name", "heir", "--network", HEIR.network, "--", ...TRAFFIC, trafficTo([], [DB]));
    this.#visitor = "heir";
  }

  async #leave(): Promise<boolean> {
    const visitor = this.#visitor;
    if (visitor === null) return false;
    if (visitor === "heir") await eventually("it has sent", async () => (await this.daemon.must("logs", "heir")).includes("alive"));
    this.#visitor = null;
    await this.daemon.must("rm", "-f", visitor);
    return true;
  }

  /** Proves that the captures work: without the policies, everything arrives. */
  async open(): Promise<void> {
    await this.daemon.must("policy", "rm", "--network", "lab", "db", "guest");
    for (const { file } of this.#captures) await eventually("packets arrive", () => statSync(file).size > EMPTY_BYTES);
  }
}

const trafficTo = (keep: readonly Box[], flood: readonly Box[]): string => {
  const all = (places: readonly Box[]) => places.flatMap(({ addresses }) => addresses.map((address) => [address, PORT]));
  return JSON.stringify({ keep: all(keep), flood: all(flood) });
};

/** Returns how many segments and datagrams a namespace has received since it was created. */
async function receivedIn(host: Host): Promise<number> {
  const [tcp, udp] = (await host.must(["grep", "-hE", "^(Tcp|Udp): [0-9]", "/proc/net/snmp"])).trim().split("\n");
  const udp6 = await host.must(["awk", "/^Udp6(InDatagrams|NoPorts) / { sum += $2 } END { print sum }", "/proc/net/snmp6"]);
  // InSegs is the tenth value of "Tcp:". "Udp:" begins with InDatagrams and NoPorts.
  const [, inDatagrams, noPorts] = udp!.split(" ").map(Number);
  return Number(tcp!.split(" ")[10]) + inDatagrams! + noPorts! + Number(udp6);
}
