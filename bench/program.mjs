// One end of bench/programs.mjs: a program on an embedded host. bench/netstack does the same with wireguard-go.
//
//   server ADDRESS                  starts a cluster, and prints how to join it as JSON
//   client JSON SECONDS             joins, and prints its measurements as JSON
import { once } from "node:events";
import { createRequire } from "node:module";
import { setTimeout as wait } from "node:timers/promises";

/** @type {typeof import("../src/portable/library.ts")} */
const { startHost } = createRequire(import.meta.url)("../build/library.cjs");

/** @typedef {import("../src/tcp/types.ts").TcpSocket} Socket */

const ECHO_PORT = 7;
const SOURCE_PORT = 19;
const IDLE_COUNT = 1000;
const ROUND_TRIPS = 2000;
const settings = { resolvConf: "/dev/null" };

/** @param {Socket} socket */
function sendForever(socket) {
  const chunk = Buffer.alloc(1 << 16);
  const fill = () => {
    while (socket.write(chunk));
  };
  socket.on("error", () => {}).on("drain", fill);
  fill();
}

/** @param {string} address */
async function serve(address) {
  const host = await startHost({ settings: { ...settings, underlayAddresses: [address] } });
  const { token, status } = await host.cluster.init();
  await host.network.create({ name: "lab", driver: "overlay", options: { encrypted: "" } });
  const server = await host.createProgram({ name: "server", network: "lab" });
  server.listen(ECHO_PORT, (socket) => socket.on("error", () => {}).pipe(socket));
  server.listen(SOURCE_PORT, sendForever);
  process.once("SIGTERM", () => process.exit());
  console.log(JSON.stringify({ token, managers: status?.managerAddresses }));
}

function residentMb() {
  globalThis.gc?.();
  return process.memoryUsage.rss() / 1e6;
}

/** @param {Socket} socket */
async function exchange(socket) {
  socket.write("x");
  await once(socket, "data");
  return socket;
}

/** @param {Socket} socket */
async function roundTripUs(socket) {
  const times = [];
  while (times.length < ROUND_TRIPS) {
    const startedMs = performance.now();
    await exchange(socket);
    times.push((performance.now() - startedMs) * 1000);
  }
  return times.sort((a, b) => a - b)[ROUND_TRIPS / 2];
}

/** The first second doesn't count. @param {Socket} socket @param {number} seconds */
async function downloadMbps(socket, seconds) {
  socket.resume();
  await wait(1000);
  const startedMs = performance.now();
  const before = socket.bytesRead;
  await wait(seconds * 1000);
  const mbps = ((socket.bytesRead - before) * 8) / 1000 / (performance.now() - startedMs);
  socket.destroy();
  return mbps;
}

/** @param {{ token: string, managers: string[] }} cluster @param {number} seconds */
async function measure(cluster, seconds) {
  const startedMs = performance.now();
  const host = await startHost({ settings });
  await host.cluster.join(cluster);
  const client = await host.createProgram({ network: "lab" });
  const first = await exchange(client.connect(ECHO_PORT, "server"));
  const firstMs = performance.now() - startedMs;

  const beforeMb = residentMb();
  const idle = [];
  while (idle.length < IDLE_COUNT) idle.push(await exchange(client.connect(ECHO_PORT, "server")));
  const idleMb = residentMb() - beforeMb;
  for (const socket of idle) socket.destroy();

  const results = { firstMs, idleMb, roundTripUs: await roundTripUs(first) };
  console.log(JSON.stringify({ ...results, mbps: await downloadMbps(client.connect(SOURCE_PORT, "server"), seconds) }));
  await host.close();
}

const [role, place = "", seconds] = process.argv.slice(2);
await (role === "server" ? serve(place) : measure(JSON.parse(place), Number(seconds)));
