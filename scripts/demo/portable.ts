// The demo that needs only Node: three portable daemons form a cluster, and small machines on their stream sockets use an encrypted
// network. It shows names, ping, the encryption, a service, an allowlist and HTTP. Then it kills the manager's daemon under traffic, and
// starts it again. Every result comes from frames that the machines (guest.ts) or programs (programs.ts) have sent and received.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { inspect } from "node:util";
import { cyan, StepError } from "../steps.mjs";
import { Guest } from "./guest.ts";
import { FOLDER, HOSTS, killDaemon, removeHosts, showLogs, startDaemon } from "./portable-hosts.ts";
import { showHttp } from "./programs.ts";
import {
  ask,
  formCluster,
  type Host,
  heading,
  IS_WINDOWS,
  type Result,
  seen,
  serves,
  show,
  showMap,
  showResults,
  startWeft,
  type,
  weft,
} from "./screen.ts";

export type Machine = Guest & { prompt: string };

const NETWORK = "shop";
const SECRET = "top-secret";
const ECHO_PORT = 7;
const [A, B, C] = HOSTS;
/** How long news may take to reach another host on a busy machine. */
const NEWS_MS = 30_000;

const results: Result[] = [];
const machines: Machine[] = [];

/** Shows a result, and keeps it for the table. */
function conclude(what: string, result: string) {
  show(result);
  results.push({ what, result });
}

/** Resolves with the first result that isn't empty. */
async function awaited<T>(what: string, look: () => Promise<T>) {
  for (const startedMs = performance.now(); performance.now() - startedMs < NEWS_MS; await wait(100)) {
    const found = await look();
    if (found) return found;
  }
  throw new StepError(`${what} within ${NEWS_MS / 1000} s`);
}

export interface MachineOptions {
  service?: string;
  egress?: string[];
}

/** Returns the MAC and the socket of its NIC. */
async function createByCommand(host: Host, name: string, options: MachineOptions) {
  const flags = Object.entries(options).flatMap(([option, value]) => [`--${option}`, String(value)]);
  const argv = ["vm", "create", "--network", NETWORK, ...flags, name];
  type(host, ["weft", ...argv]);
  const [card] = JSON.parse(await ask(host, ...argv, "--format", "json")).Cards;
  return { mac: card.MacAddress, path: card.Stream };
}

/** The same on Windows, where `weft vm create` has nothing to offer QEMU. */
async function createByApi(host: Host, name: string, options: MachineOptions) {
  const { connect }: typeof import("../../src/portable/library.ts") = createRequire(import.meta.url)("../../build/library.cjs");
  const request = { name, machine: {}, attachments: [{ network: NETWORK }], ...options };
  const text = inspect(request, { breakLength: Number.POSITIVE_INFINITY });
  type({ prompt: "node>" }, [], `await ${host.name}.sandbox.create(${text})`);
  const api = await connect({ socket: host.socket });
  const { sandbox } = await api.sandbox.create(request).finally(() => api.close());
  const nic = sandbox?.endpoints[0]?.endpoint;
  return { mac: nic?.mac, path: nic?.card?.streamPath };
}

/** Creates a machine that answers UDP with its name. */
async function boot(host: Host, name: string, options: MachineOptions = {}) {
  const card = await (IS_WINDOWS ? createByApi : createByCommand)(host, name, options);
  const machine = Object.assign(await Guest.connect(card), { prompt: `${name}>` });
  machines.push(machine);
  await machine.boot();
  machine.serve(ECHO_PORT, () => name);
  show(`${name} has started, and DHCP has given it ${machine.address}`);
  return machine;
}

const addressOf = (machine: Machine, name: string) =>
  awaited(`the name ${name} isn't resolved`, async () => (await machine.resolve(name))[0]);

async function showPing(client: Machine) {
  heading("A machine on host c reaches it by name");
  type(client, ["ping", "db"]);
  const db = await addressOf(client, "db");
  // The first ping may arrive before the news of the machine that sends it.
  await awaited("db doesn't answer a ping", () => client.ping(db, 500));
  let totalMs = 0;
  for (let sent = 0; sent < 3; sent++) {
    const ms = await client.ping(db);
    if (ms === null) throw new StepError("a ping from host c to db was lost");
    show(`reply from ${db}: ${ms.toFixed(1)} ms`);
    totalMs += ms;
  }
  results.push({ what: "ping c -> db on b", result: `3 of 3 answered, ${(totalMs / 3).toFixed(1)} ms on average` });
  return db;
}

/**
 * Starts a capture. Returns a function that waits for the packets that are expected, and returns all. The capture is killed, because
 * Windows has no signal that a process could handle.
 */
async function capture(host: Host, target: string) {
  const file = join(FOLDER, `${target}.pcapng`);
  type(host, ["weft", "capture", "-w", `${target}.pcapng`, target], " &");
  const child = startWeft(host, ["capture", "-w", file, target], ["ignore", "ignore", "pipe"]);
  const ended = once(child, "close");
  if (child.stderr) await once(child.stderr, "data");
  const read = () => packetsOf(readFileSync(file));
  return async (isComplete: (packets: Buffer[]) => boolean) => {
    await awaited(`the capture of ${target} doesn't have the datagram`, async () => isComplete(read()));
    child.kill("SIGKILL");
    await ended;
    return read();
  };
}

/** Returns the packets of a capture, which are in pcapng's blocks of type 6. The last block may be incomplete. */
function packetsOf(file: Buffer) {
  const packets = [];
  for (let at = 0; at + 8 <= file.length && at + file.readUInt32LE(at + 4) <= file.length; at += file.readUInt32LE(at + 4))
    if (file.readUInt32LE(at) === 6) packets.push(file.subarray(at + 28, at + 28 + file.readUInt32LE(at + 20)));
  return packets;
}

async function showEncryption(client: Machine, db: string) {
  heading("The wire only carries ESP");
  const [endAtNic, endOnWire] = await Promise.all([capture(C, "client"), capture(C, "underlay")]);
  type(client, ["send", SECRET, "to", `db:${ECHO_PORT}/udp`]);
  if ((await client.ask(db, ECHO_PORT, SECRET)) !== "db") throw new StepError("db doesn't answer the datagram");
  const hasSecret = (packet: Buffer) => packet.includes(SECRET);
  const atNic = await endAtNic((packets) => packets.some(hasSecret));
  const onWire = await endOnWire((packets) => packets.length >= 2);
  if (onWire.some(hasSecret)) throw new StepError("the traffic isn't encrypted");
  show(`at the client's NIC: ...${atNic.find(hasSecret)?.subarray(-SECRET.length)}`);
  show(`on the wire:         ...${onWire[0]?.subarray(-24).toString("hex")}`);
  conclude("a datagram on the wire", `${onWire.length} ESP packets, and "${SECRET}" in none`);
}

async function showBalancing(client: Machine) {
  heading("A service balances over two hosts");
  await weft(A, "service", "create", "--network", NETWORK, "web");
  for (const host of [B, C]) await boot(host, `web-${host.name}`, { service: "web" });
  await awaited(
    "service web doesn't have both members",
    async () => (await ask(C, "service", "ps", "web")).match(/serving/g)?.length === 2,
  );
  type(client, ["send", "30", "datagrams", "to", `web:${ECHO_PORT}/udp`]);
  const web = await addressOf(client, "web");
  const answers = await Promise.all(Array.from({ length: 30 }, () => client.ask(web, ECHO_PORT, "who?")));
  const [onB, onC] = ["web-b", "web-c"].map((name) => answers.filter((answer) => answer === name).length);
  if (!onB || !onC || onB + onC !== answers.length) throw new StepError("service web hasn't answered from both members", answers.join(" "));
  conclude("30 requests to a service", `${onB} answered on b, ${onC} on c`);
  return web;
}

async function showAllowlist() {
  heading("An allowlist refuses what it doesn't name");
  const worker = await boot(C, "worker", { egress: [`db:${ECHO_PORT}/udp`] });
  const db = await addressOf(worker, "db");
  type(worker, ["send", "to", `db:${ECHO_PORT}/udp`, "and", "db:22/udp"]);
  await awaited("the allowed port doesn't answer", async () => (await worker.ask(db, ECHO_PORT, "hello", 500)) === "db");
  const forbidden = await worker.ask(db, 22, "hello");
  if (forbidden !== "refused") throw new StepError(`the allowlist hasn't refused port 22: the answer was ${forbidden}`);
  conclude(`with the allowlist db:${ECHO_PORT}/udp`, `port ${ECHO_PORT} answers, port 22 is refused`);
  return worker;
}

async function killManager(client: Machine, db: string) {
  heading("The manager, host a, is killed while host c pings host b");
  type(client, ["ping", "db"], " &");
  const pings: Promise<number | null>[] = [];
  const pinging = setInterval(() => pings.push(client.ping(db)), 100);
  await killDaemon(A);
  results.push({ what: "host b sees that host a is down", result: `after ${(await seen(B, A, "Down")).toFixed(1)} s` });
  await weft(B, "node", "ls");

  heading("The manager comes back");
  startDaemon(A);
  await serves(A);
  results.push({ what: "host b sees that host a is ready", result: `${(await seen(B, A, "Ready")).toFixed(1)} s after its start` });
  clearInterval(pinging);
  if ((await Promise.all(pings)).includes(null)) throw new StepError("ping from host c to db lost packets while host a was down");
  conclude("ping c -> db on b throughout", `${pings.length} answered, none lost`);
}

/** Runs it, and cleans up. */
export async function runPortableDemo({ map }: { map?: boolean }): Promise<void> {
  try {
    console.log(
      `\n${HOSTS.map(({ prompt }) => cyan(prompt)).join(", ")} are three portable hosts. Their machines are a few lines of JavaScript in place of QEMU.`,
    );
    heading("Three hosts form a cluster");
    for (const host of HOSTS) startDaemon(host);
    await Promise.all(HOSTS.map(serves));
    await formCluster(HOSTS, "127.0.0.1");
    heading("One encrypted network for all of them, and a machine on host b");
    await weft(A, "network", "create", "-d", "overlay", NETWORK);
    await boot(B, "db");
    const client = await boot(C, "client");
    const db = await showPing(client);
    await showEncryption(client, db);
    const web = await showBalancing(client);
    const worker = await showAllowlist();
    const page = await showHttp(A, NETWORK);
    if (page !== null) results.push({ what: "HTTP between two programs", result: page });
    await killManager(client, db);
    showResults(results);
    if (!map) return;
    const talk = () => [
      client.ping(db),
      client.ask(web, ECHO_PORT, "who?"),
      worker.ask(db, ECHO_PORT, "hello"),
      worker.ask(db, 22, "hello"),
    ];
    setInterval(talk, 500).unref();
    await showMap(A);
  } catch (error) {
    showLogs();
    throw error;
  } finally {
    for (const machine of machines) machine.close();
    removeHosts();
  }
}
