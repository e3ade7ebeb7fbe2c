// What a daemon shows about its pairs.
import { type Daemon, eventually } from "../daemon.ts";
import { fromStatus, type Shown } from "../diagnostics.ts";

/** A row of `weft cluster keys ls`. */
export interface ShownPair {
  readonly Address: string;
  readonly Hostname: string;
  readonly ForwardSecrecy: boolean;
  readonly Transport: string;
  readonly Heard: boolean;
}

export const pairsOf = async (daemon: Daemon): Promise<ShownPair[]> => await daemon.json("cluster", "keys", "ls");

/** Whether each pair has forward secrecy, by the name of the host or the address of the static peer. */
export async function secrecyOf(daemon: Daemon): Promise<Record<string, boolean>> {
  const pairs = await pairsOf(daemon);
  return Object.fromEntries(pairs.map(({ Hostname, Address, ForwardSecrecy }) => [Hostname || Address, ForwardSecrecy]));
}

/** The notes and warnings of `weft status` about keys. */
export async function keyDiagnostics(daemon: Daemon): Promise<Shown[]> {
  const { stdout } = await daemon.cli(["status", "--format", "json"]);
  return fromStatus(stdout).filter(({ code }) => code.startsWith("keys-"));
}

/** The SPI with which the daemon sends to its only peer. */
export async function sendingSpi(daemon: Daemon): Promise<number | undefined> {
  const { associations } = await daemon.api.call("key", "Associations", {});
  return associations.find(({ direction, current }) => direction === "out" && current)?.spi;
}

/** Rotates the keys of a pair on one of its hosts, and waits until both send with new ones. */
export async function rotatePair(daemon: Daemon, other: Daemon): Promise<void> {
  const own = await sendingSpi(daemon);
  const others = await sendingSpi(other);
  await daemon.api.call("key", "Rotate", {});
  await eventually("both hosts have new keys", async () => (await sendingSpi(daemon)) !== own && (await sendingSpi(other)) !== others);
}
