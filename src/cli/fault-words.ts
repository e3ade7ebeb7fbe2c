// The words that `weft fault` accepts and shows.
import type { AddFaultRequest } from "../api/generated/weft/v1/AddFaultRequest.ts";
import type { PolicyPorts } from "../api/generated/weft/v1/PolicyPorts.ts";
import type { PolicySelector } from "../api/generated/weft/v1/PolicySelector.ts";
import { formatAddress, tryParseAddress } from "../net/address.ts";
import { UsageError } from "./errors.ts";
import { readWord } from "./policy-words.ts";
import { durationMs, wholeNumber } from "./values.ts";

const BETWEEN =
  "a fault affects traffic between sandboxes, or between a sandbox and single addresses: use a name, an address, a label (app=web), a host (host:db-1), or `host` for everything reached through this host";

/** "api", "shop/api", "app=web", "192.0.2.7", "host:db-1" for all sandboxes on that host */
export function selectorOf(option: string, text: string): PolicySelector {
  const address = tryParseAddress(text);
  if (address !== null) return { name: formatAddress(address) };
  if (/^[*]|^(internet|none)$/.test(text)) throw new UsageError(`${option} "${text}": ${BETWEEN}`);
  // "192.0.2.300" isn't a name.
  if (/^(host:.+|[\w.-]+)$/.test(text) && !/^\d+(\.\d+)+$/.test(text)) return { name: text };
  const { peer, ports } = readWord(option, text);
  if (ports !== null) throw new UsageError(`${option} "${text}": use --port for the port`);
  if (!peer.sandboxes) throw new UsageError(`${option} "${text}": ${BETWEEN}`);
  return peer.sandboxes;
}

/** Reads the value of --port, which a fault can only have once. */
export function onePort(text: string, before: string | undefined): string {
  if (before === undefined || before === text) return text;
  throw new UsageError(`--port ${before} and --port ${text}: a fault covers one port or range, so add a fault for each`);
}

/** "5432", "8000-8010", "53/udp" */
export function portsOf(text: string | undefined): { ports?: PolicyPorts } {
  if (text === undefined) return {};
  const read = (): PolicyPorts | null => {
    try {
      return readWord("--port", `name:${text}`).ports;
    } catch {
      return null; // its error would show a name that the user hasn't typed
    }
  };
  const ports = read();
  if (ports === null) throw new UsageError(`invalid --port "${text}": use one from 1 to 65535, such as 5432, 8000-8010 or 53/udp`);
  return { ports };
}

/** "2%" */
function lossOf(text: string): number {
  const percent = /^(\d{1,3}(?:\.\d+)?)%$/.exec(text)?.[1];
  if (percent === undefined || !(Number(percent) > 0 && Number(percent) <= 100))
    throw new UsageError(`invalid --loss "${text}": write the percentage of packets to drop, such as 2% or 0.5%`);
  return Number(percent) / 100;
}

/** Users of other tools for simulating bad networks write milliseconds without a unit. */
export const delayNote = (text = ""): string[] =>
  /^\d+$/.test(text) ? [`--delay ${text} means ${text} s: for milliseconds write ${text}ms`] : [];

function delayOf(text: string): number {
  const delayMs = durationMs(text);
  if (delayMs === 0) throw new UsageError(`invalid --delay "${text}": write 200ms`);
  return delayMs;
}

export interface EffectFlags {
  readonly both?: boolean;
  readonly cut?: boolean;
  readonly reject?: boolean;
  readonly reset?: boolean;
  readonly loss?: string;
  readonly delay?: string;
  readonly seed?: string;
}

/** What the fault does. */
export function effectOf({ both = false, cut = false, reject = false, reset = false, loss, delay, seed }: EffectFlags): AddFaultRequest {
  if (!cut && !reset && loss === undefined && delay === undefined)
    throw new UsageError("choose what the fault does: --cut, --loss 2% or --delay 200ms");
  const number = seed === undefined ? null : wholeNumber("--seed", seed);
  if (number !== null && number < 0) throw new UsageError(`invalid --seed "${seed}": use a whole number, 0 or more`);
  return {
    both,
    cut,
    reject,
    ...(reset ? { reset } : {}),
    ...(loss === undefined ? {} : { loss: lossOf(loss) }),
    ...(delay === undefined ? {} : { delayMs: delayOf(delay) }),
    ...(number === null ? {} : { seed: number }),
  };
}
