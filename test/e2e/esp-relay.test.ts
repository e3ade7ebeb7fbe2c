// A relay with real sockets: two hosts exchange data, notes and whole runs by it, whatever families they and their names have.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { afterEach, expect, it, onTestFinished } from "vitest";
import type { DatapathStats, EspEvent } from "../../src/datapath/datapath-api.ts";
import { type End, RelayedEnds } from "../support/encryption/relayed-ends.ts";

const STREAM = fileURLToPath(new URL("../support/traffic/stream.py", import.meta.url));
const BYTES = 40e6;

let hosts: RelayedEnds;

afterEach(() => hosts.stop());

/** Starts a server in the sandbox of an end, which runs as long as the test. */
async function serve(end: number): Promise<void> {
  const server = spawn("nsenter", [`--net=${hosts.namespaces.path(`s${end}`)}`, "python3", STREAM, "serve", "4", "5001"], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  onTestFinished(async () => {
    server.kill("SIGKILL");
    if (server.exitCode === null && server.signalCode === null) await once(server, "exit");
  });
  await once(server.stdout, "data");
}

const relayed = ({ counters }: DatapathStats): number => Number(counters.find(({ name }) => name === "relayed")!.value);

const dropped = ({ drops }: DatapathStats): Record<string, bigint> =>
  Object.fromEntries(drops.flatMap(({ name, value }) => (value > 0n ? [[name, value]] : [])));

it.each<[string, End[]]>([
  [
    "IPv4",
    [
      { by: 4, names: 4 },
      { by: 4, names: 4 },
    ],
  ],
  [
    "IPv6 on one side, with names of the other family each",
    [
      { by: 4, names: 6 },
      { by: 6, names: 4 },
    ],
  ],
])("two hosts exchange all bytes by a relay: %s", async (_, ends) => {
  hosts = new RelayedEnds("rel", ends);
  await hosts.start(100_000);
  const { namespaces, relay, datapaths } = hosts;
  expect(await namespaces.ping("s0", hosts.inner(1), 20, 0.01)).toEqual({ sent: 20, received: 20 });
  await serve(1);
  const before = await relay.stats();
  expect(await namespaces.exec("s0", "python3", STREAM, "send", hosts.inner(1), "5001", String(BYTES))).toContain("equal");
  const after = await relay.stats();
  const datagrams = relayed(after) - relayed(before);
  expect(datagrams).toBeGreaterThan(BYTES / 1300);
  // The kernel joins datagrams that arrive together, and they leave together.
  expect(datagrams / (after.poller.sendCalls - before.poller.sendCalls)).toBeGreaterThan(5);
  expect([after.lawDifference, dropped(after)]).toEqual([0n, {}]);

  const [there, back] = await relay.dumpRelays();
  expect([there, back]).toMatchObject([
    { spi: hosts.spi(0, 1), sender: hosts.name("relay", 0), receiver: hosts.name("relay", 1) },
    { spi: hosts.spi(1, 0), sender: hosts.name("relay", 1), receiver: hosts.name("relay", 0) },
  ]);
  expect(there!.bytes).toBeGreaterThan(BYTES);
  // A late ACK may pass between the two readings.
  const ofSessions = async (): Promise<number> => (await relay.dumpRelays()).reduce((sum, { packets }) => sum + Number(packets), 0);
  await expect.poll(async () => (await ofSessions()) - relayed(await relay.stats())).toBe(0);

  // The same session from another port of the sender, and another session.
  const strange = (spi: number): string => `s.sendto((${spi}).to_bytes(4, "big") + bytes(60), ("${hosts.relayFor(0)}", 4500))`;
  const program = ["import socket", "s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)", strange(hosts.spi(0, 1)), strange(12345)];
  await namespaces.exec("h0", "python3", "-c", program.join("\n"));
  await expect.poll(async () => dropped(await relay.stats())).toEqual({ "relay-source": 1n, "esp-unknown-spi": 1n });

  // The table outlives the engine.
  await relay.trapEngine();
  expect(await namespaces.ping("s0", hosts.inner(1), 5, 0.01)).toMatchObject({ received: 5 });
  expect(await relay.audit()).toMatchObject({ mended: 0 });

  const told = new Promise<EspEvent>((resolve) => datapaths[1]!.onEspEvent((event) => event.kind === "told" && resolve(event)));
  const text = new Uint8Array(32).fill(7);
  expect(await datapaths[0]!.tell(hosts.name(0, 1), text)).toBe(true);
  expect(await told).toMatchObject({ association: `in/${hosts.spi(0, 1)}`, text, sender: hosts.relayFor(1) });
});
