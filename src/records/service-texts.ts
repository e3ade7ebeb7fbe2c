// Parses the settings of services that users write as options and as labels of containers. Mistakes are INVALID_ARGUMENT.
import { parseDurationMs } from "../base/durations.ts";
import { invalidArgument } from "../base/errors.ts";
import { PORT_MAX } from "../net/port-spec.ts";
import type { HealthCheck } from "./records.ts";

/** "tcp:5000", "http:5000" or "http:5000/health". */
export function parseHealth(text: string): Pick<HealthCheck, "protocol" | "port" | "path"> {
  const [, protocol, port, path = ""] = /^(tcp|http):(\d{1,5})(\/\S*)?$/.exec(text) ?? [];
  if (protocol === undefined || Number(port) < 1 || Number(port) > PORT_MAX || (protocol === "tcp" && path !== "")) {
    throw invalidArgument(`invalid health check "${text}": write tcp:PORT or http:PORT[/PATH]`);
  }
  return { protocol: protocol as "tcp" | "http", port: Number(port), path };
}

/** `what`: the option or label. The API would treat 0 as not given. */
export function parseSleepTimeMs(what: string, text: string): number {
  const ms = parseDurationMs(text);
  if (ms < 1000) throw invalidArgument(`invalid ${what} "${text}": use at least 1s`);
  return ms;
}

/** "10m" or "10m,pause". */
export function parseSleep(what: string, text: string): { readonly afterMs: number; readonly way: string } {
  const [, after, way = "stop"] = /^([^,]+)(?:,(stop|pause))?$/.exec(text) ?? [];
  if (after === undefined) throw invalidArgument(`invalid ${what} "${text}": write 10m or 10m,pause`);
  return { afterMs: parseSleepTimeMs(what, after), way };
}
