// One end of program-pair.ts: a program on an embedded host. bench/netstack does the same with wireguard-go. The first argument is
// the checkout whose library it loads. Clients print their measurements as JSON.
//
//   server ADDRESS                  starts a cluster, and prints an invitation to it
//   client INVITATION SECONDS       joins, and measures everything
//   download INVITATION SECONDS     joins, and only measures the throughput
//   stored INVITATION FOLDER        has a state directory, and only measures its start
//   both "" SECONDS                 is the server and the client
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import type { TcpSocket as Socket } from "../src/tcp/types.ts";
import { median } from "./statistics.ts";

const [checkout = "", role, place = "", value = ""] = process.argv.slice(2);
const { startHost }: typeof import("../src/portable/library.ts") = createRequire(import.meta.url)(join(checkout, "build/library.cjs"));

const ECHO_PORT = 7;
const SOURCE_PORT = 19;
const IDLE_COUNT = 1000;
const ROUND_TRIPS = 2000;
const settings = { resolvConf: "/dev/null" };

function sendForever(socket: Socket) {
  const chunk = Buffer.alloc(1 << 16);
  const fill = () => {
    while (socket.write(chunk));
  };
  socket.on("error", () => {}).on("drain", fill);
  fill();
}

/**
 * Returns the invitation.
 * @param underlayAddresses none: only for this machine
 */
async function serve(underlayAddresses: string[]) {
  const host = await startHost({ settings: { ...settings, underlayAddresses } });
  const { token, status } = await host.cluster.init();
  await host.network.create({ name: "lab", driver: "overlay", options: { encrypted: "" } });
  const server = await host.createProgram({ name: "server", network: "lab" });
  server.listen(ECHO_PORT, (socket) => socket.on("error", () => {}).pipe(socket));
  server.listen(SOURCE_PORT, sendForever);
  process.once("SIGTERM", () => process.exit());
  return { token, managers: status?.managerAddresses ?? [] };
}

function residentMb() {
  globalThis.gc?.();
  return process.memoryUsage.rss() / 1e6;
}

async function exchange(socket: Socket) {
  socket.write("x");
  await once(socket, "data");
  return socket;
}

async function roundTripUs(socket: Socket) {
  const times = [];
  while (times.length < ROUND_TRIPS) {
    const startedMs = performance.now();
    await exchange(socket);
    times.push((performance.now() - startedMs) * 1000);
  }
  return median(times);
}

/** The first second doesn't count. */
async function downloadMbps(socket: Socket, seconds: number) {
  socket.resume();
  await wait(1000);
  const startedMs = performance.now();
  const before = socket.bytesRead;
  await wait(seconds * 1000);
  const mbps = ((socket.bytesRead - before) * 8) / 1000 / (performance.now() - startedMs);
  socket.destroy();
  return mbps;
}

export interface Invitation {
  token: string;
  managers: string[];
}

/** Starts a host, and waits for the server's first answer. */
async function start(invitation: Invitation, stateDir?: string) {
  const hasJoined = stateDir !== undefined && readdirSync(stateDir).length > 0;
  const startedMs = performance.now();
  const host = await startHost({ settings, ...(stateDir !== undefined && { stateDir, name: "stored" }) });
  if (!hasJoined) await host.cluster.join(invitation);
  const client = await host.createProgram({ network: "lab" });
  const first = await exchange(client.connect(ECHO_PORT, "server"));
  return { host, client, first, firstMs: performance.now() - startedMs };
}

async function measure({ client, first, firstMs }: Awaited<ReturnType<typeof start>>) {
  const download = () => downloadMbps(client.connect(SOURCE_PORT, "server"), Number(value));
  if (role === "stored") return { againMs: firstMs };
  if (role === "download") return { mbps: await download() };

  const beforeMb = residentMb();
  const idle: Socket[] = [];
  const growthMb = async () => {
    for (let opened = 0; opened < IDLE_COUNT; opened++) idle.push(await exchange(client.connect(ECHO_PORT, "server")));
    return residentMb() - beforeMb;
  };
  const idleMb = await growthMb();
  const moreIdleMb = (await growthMb()) - idleMb;
  for (const socket of idle) socket.destroy();
  return { firstMs, idleMb, moreIdleMb, roundTripUs: await roundTripUs(first), mbps: await download() };
}

if (role === "server") console.log(JSON.stringify(await serve([place])));
else {
  const started = await start(role === "both" ? await serve([]) : JSON.parse(place), role === "stored" ? value : undefined);
  console.log(JSON.stringify(await measure(started)));
  await started.host.close();
  if (role === "both") process.exit();
}
