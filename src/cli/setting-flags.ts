// `--bandwidth`, `--egress-address` and `--advertise` of sandboxes and services. Each stands for a label (records/settings.ts).
import type { Command } from "commander";
import { ADVERTISE_LABEL, BANDWIDTH_LABEL, EGRESS_ADDRESS_LABEL } from "../records/settings.ts";
import { collectList } from "./command.ts";

/** False: the setting is removed. */
export interface SettingFlags {
  readonly bandwidth?: string | false;
  readonly egressAddress?: readonly string[] | false;
  readonly advertise?: boolean;
}

export const settingOptions = (command: Command): Command =>
  command
    .option("--bandwidth <rate>", "limit what each sandbox receives, and what it sends, to this rate, such as 50mbit")
    .option("--egress-address <address>", "the host's address with which packets leave; once for IPv4, and once for IPv6", collectList)
    .option("--advertise", "let the LAN find the published ports that programs announce by mDNS or SSDP; needs -o weft.discover");

/** For commands that change them. */
export const settingChanges = (command: Command): Command =>
  settingOptions(command)
    .option("--no-bandwidth", "remove the limit")
    .option("--no-egress-address", "leave with the address of the network again")
    .option("--no-advertise", "stop passing announcements on");

/** The labels for the flags that were given. Those to remove are empty. */
export function settingLabels({ bandwidth, egressAddress, advertise }: SettingFlags): Record<string, string> {
  const given = { [BANDWIDTH_LABEL]: bandwidth, [EGRESS_ADDRESS_LABEL]: egressAddress, [ADVERTISE_LABEL]: advertise };
  // An empty rate must be refused, and not taken for a removal.
  const textOf = (value: unknown): string => (value === false ? "" : String(value) || " ");
  return Object.fromEntries(Object.entries(given).flatMap(([label, value]) => (value === undefined ? [] : [[label, textOf(value)]])));
}
