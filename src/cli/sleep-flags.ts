// The options with which a service sleeps, and how its sleep is shown.
import type { Command } from "commander";
import type { Service__Output } from "../api/generated/weft/v1/Service.ts";
import type { ServiceMember__Output } from "../api/generated/weft/v1/ServiceMember.ts";
import type { Sleep } from "../api/generated/weft/v1/Sleep.ts";
import { parseSleep, parseSleepTimeMs } from "../records/service-texts.ts";
import { collectList } from "./command.ts";
import { UsageError } from "./errors.ts";
import { span } from "./text.ts";
import { parsed } from "./values.ts";

export interface SleepFlags {
  /** False: --no-sleep. */
  readonly sleep?: string | false;
  readonly wakeTimeout?: string;
  readonly wakeBy?: readonly string[];
}

export const sleepOptions = (command: Command): Command =>
  command
    .option("--sleep <duration[,pause]>", "stop or pause members that are idle for this long; they wake when a client connects")
    .option("--wake-timeout <duration>", "how long clients wait for a member to wake up (default: 30s)")
    .option(
      "--wake-by <clients>",
      "outside clients that may wake the service: addresses, subnets, all or none (default: none)",
      collectList,
    );

/** Null: none of the options is given. */
export function sleepRequest({ sleep, wakeTimeout, wakeBy }: SleepFlags): Sleep | null {
  if (!sleep && sleep !== "" && wakeTimeout === undefined && wakeBy === undefined) return null;
  if (sleep === false) throw new UsageError("with --no-sleep, the service never sleeps: leave out --wake-timeout and --wake-by");
  if (/^(off|no|none|never|false|0)$/i.test(sleep ?? ""))
    throw new UsageError(
      `invalid --sleep "${sleep}": use at least 1s, or keep a service awake with \`weft service update --no-sleep NAME\``,
    );
  if (wakeBy?.length === 0) throw new UsageError("--wake-by is empty: write addresses, subnets, all or none");
  return {
    ...(sleep !== undefined && parsed(sleep, (text) => parseSleep("--sleep", text))),
    ...(wakeTimeout !== undefined && { wakeTimeoutMs: parsed(wakeTimeout, (text) => parseSleepTimeMs("--wake-timeout", text)) }),
    wakeBy: [...(wakeBy ?? [])],
  };
}

const asleepFor = (since: string, nowMs: number): string => `asleep for ${span((nowMs - Date.parse(since)) / 1000).split(" ")[0]}`;

/** For `service ls`: "1 asleep for 3h", with the time of the last one. Empty: no member sleeps. */
export function sleepersText({ members }: Service__Output, nowMs: number): string {
  const times = members.flatMap(({ asleepSince }) => asleepSince || []).sort();
  return times.length === 0 ? "" : `${times.length} ${asleepFor(times.at(-1)!, nowMs)}`;
}

/** A member, with the last client that its service has refused, and the last visitor of its domains. */
export type ShownMember = ServiceMember__Output & Pick<Service__Output, "refusedClient" | "lastVisitor">;

/** For `service ps`: "asleep for 3h", "woken by web, kept awake by cron". */
export function sleepText({ asleepSince, wokenBy, wokenFor, keptAwakeBy, refusedClient, lastVisitor }: ShownMember, nowMs: number): string {
  const parts =
    asleepSince === ""
      ? [
          wokenBy && `woken by ${wokenBy}${wokenFor ? ` for ${wokenFor}` : ""}`,
          keptAwakeBy && `kept awake by ${keptAwakeBy}`,
          lastVisitor && `last visitor ${lastVisitor}`,
        ]
      : [asleepFor(asleepSince, nowMs), refusedClient && `refused ${refusedClient}: see --wake-by`];
  return parts.filter(Boolean).join(", ");
}

/** What a command that creates or changes the service may not have meant. `publishes`: it adds ports to an existing service. */
export function sleepWarnings(service: Service__Output, flags: SleepFlags, publishes: boolean): string[] {
  const [, number] = /^(\d+)(,|$)/.exec(flags.sleep || "") ?? [];
  const unit = number === undefined ? [] : [`--sleep ${number} means ${number} seconds: for minutes write ${number}m`];
  return [...unit, ...closedPorts(service, flags, publishes)];
}

function closedPorts({ name, sleep, ports }: Service__Output, flags: SleepFlags, publishes: boolean): string[] {
  if (sleep === null || sleep.wakeBy.length > 0 || flags.wakeBy !== undefined || !(publishes || flags.sleep)) return [];
  const port = ports.find(({ hostMode, hostAddress }) => !hostMode && !/^(127\.|::1$)/.test(hostAddress));
  if (port === undefined) return [];
  return [
    `while service ${name} sleeps, port ${port.hostPort} refuses connections from other machines: ` +
      `allow them to wake it, for example with \`weft service update --wake-by 192.168.0.0/16 ${name}\``,
  ];
}

/** For `service inspect`. */
export const sleepFields = ({ sleep, refusedClient, lastVisitor }: Service__Output) => ({
  Sleep: sleep && {
    ...{ AfterMs: sleep.afterMs, Way: sleep.way, WakeTimeoutMs: sleep.wakeTimeoutMs, WakeBy: sleep.wakeBy },
    ...(refusedClient !== "" && { RefusedClient: refusedClient }),
    ...(lastVisitor !== "" && { LastVisitor: lastVisitor }),
  },
});
