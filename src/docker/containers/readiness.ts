// Why a container can't serve, according to Docker's description of its state.

import type { NotReady } from "../../controller/state/members.ts";
import { PAUSED } from "../../controller/views/member-faults.ts";
import type { Inspected } from "../mirror/answers.ts";

/** In characters. */
const OUTPUT_MAX = 160;

/** Null: it can serve. */
export function notReadyIn({ Paused, Health }: Inspected["State"] = {}): NotReady | null {
  if (Paused) return { state: "unhealthy", reason: PAUSED };
  if (Health?.Status === "starting") return { state: "starting", reason: "Docker's health check hasn't succeeded yet" };
  if (Health?.Status !== "unhealthy") return null;
  const { ExitCode = 0, Output = "" } = Health.Log?.at(-1) ?? {};
  const output = excerpt(Output);
  const how = ExitCode === 0 ? "" : output === "" ? ` with exit code ${ExitCode}` : ` with "${output}"`;
  return { state: "unhealthy", reason: `Docker's health check fails${how}` };
}

/**
 * The container chooses the output, which ends up in terminals, the log and the cluster's rows. So it becomes one short line without
 * colours, control characters, and the quotes that would let it pass for Weft's own advice. Errors come last, so the end is kept.
 */
function excerpt(output: string): string {
  const line = output
    .replace(/\p{Cc}\[[\d;]*m/gu, "")
    .replace(/[\p{C}\s]+/gu, " ")
    .replace(/["`]/g, "'");
  const characters = [...line.trim()];
  return `${characters.length > OUTPUT_MAX ? "..." : ""}${characters.slice(-OUTPUT_MAX).join("")}`;
}
