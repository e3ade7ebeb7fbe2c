// Bulk TCP and UDP between namespaces, with every byte compared. The programs are in stream.py. Servers run as long as the lab.
import { fileURLToPath } from "node:url";
import type { Background, Host, Lab } from "../hosts.ts";

export const STREAM = ["/usr/bin/python3", fileURLToPath(new URL("stream.py", import.meta.url))];

export const TCP_PORT = 5001;
export const UDP_PORT = 5002;
const MEGABYTE = 1_000_000;

/** Starts TCP and UDP servers in `host` for both families. Resolves when they are listening. */
export async function servers(lab: Lab, host: Host): Promise<void> {
  const commands = ["4", "6"].flatMap((family) => [
    ["serve", family, String(family === "4" ? TCP_PORT : TCP_PORT + 10)],
    ["echo", family, String(family === "4" ? UDP_PORT : UDP_PORT + 10)],
  ]);
  await Promise.all(commands.map((command) => lab.background(host, [...STREAM, ...command]).until(/listening/)));
}

function portFor(address: string, port: number): string {
  return String(address.includes(":") ? port + 10 : port);
}

/** Sends megabytes over TCP, and returns Gbit/s. Throws if the received bytes differ. */
export async function transfer(from: Host, address: string, megabytes: number): Promise<number> {
  const bytes = String(megabytes * MEGABYTE);
  const text = await from.must([...STREAM, "send", address, portFor(address, TCP_PORT), bytes], { timeoutMs: 60_000 });
  return Number(/equal ([\d.]+)/.exec(text)![1]);
}

/** Sends a datagram of every size there and back. Throws with the sizes that failed. */
export function datagramSizes(from: Host, address: string, first: number, last: number): Promise<string> {
  return from.must([...STREAM, "sizes", address, portFor(address, UDP_PORT), String(first), String(last)], { timeoutMs: 60_000 });
}

/** Sends a stream of numbered datagrams to the echo server at `address`, one every `intervalMs`. */
export function sequence(lab: Lab, from: Host, address: string, intervalMs: number): Background {
  return lab.background(from, [...STREAM, "sequence", address, portFor(address, UDP_PORT), String(intervalMs)]);
}

/** Returns the mean length of the frames that an interface receives during this. Above the MTU, they came unsegmented. */
export async function meanFrameBytes(host: Host, name: string, during: () => Promise<unknown>): Promise<number> {
  const received = async (): Promise<{ bytes: number; packets: number }> =>
    JSON.parse(await host.must(["ip", "-j", "-s", "link", "show", name]))[0].stats64.rx;
  const before = await received();
  await during();
  const after = await received();
  return (after.bytes - before.bytes) / (after.packets - before.packets);
}
