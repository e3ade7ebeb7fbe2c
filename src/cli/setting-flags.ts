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
    .option("--bandwidth <rate>", "rate limit per sandbox, in each direction, such as 50mbit")
    .option(
      "--egress-address <address>",
      "host address to use as the source of outbound traffic; at most one IPv4 and one IPv6 address",
      collectList,
    )
    .option("--advertise", "relay mDNS and SSDP announcements of published ports to the LAN; needs a network with -o weft.discover");

/** For commands that change them. */
export const settingChanges = (command: Command): Command =>
  settingOptions(command)
    .option("--no-bandwidth", "remove the rate limit")
    .option("--no-egress-address", "use the network's default source address")
    .option("--no-advertise", "stop relaying announcements");

/** The labels for the flags that were given. Those to remove are empty. */
export function settingLabels({ bandwidth, egressAddress, advertise }: SettingFlags): Record<string, string> {
  const given = { [BANDWIDTH_LABEL]: bandwidth, [EGRESS_ADDRESS_LABEL]: egressAddress, [ADVERTISE_LABEL]: advertise };
  // An empty rate must be refused, and not taken for a removal.
  const textOf = (value: unknown): string => (value === false ? "" : String(value) || " ");
  return Object.fromEntries(Object.entries(given).flatMap(([label, value]) => (value === undefined ? [] : [[label, textOf(value)]])));
}
