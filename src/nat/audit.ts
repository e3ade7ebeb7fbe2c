// Decides when the host's rules are checked: as soon as the kernel reports that another program has changed our table, and periodically.
// After changes to other tables, only their effect on other hosts is checked.
//
// Firewall managers start with `nft flush ruleset`, which also removes the rules of published ports. They are restored within milliseconds.
// If a program keeps changing the table, Weft restores it once a second, so the two programs don't keep a processor busy. Changes by the
// daemon itself aren't reported (native/src/netlink/rule_watch.rs), so an audit never causes the next one.
//
// On a kernel without nf_tables there is nothing to watch. The periodic audit checks whether that has changed.

import { job } from "../base/jobs.ts";
import type { Native } from "../ports/native.ts";
import { TABLE } from "./table.ts";

/** The shortest time between two audits caused by changes of the table. */
const PAUSE_MS = 1000;
/** A firewall is often loaded in many transactions. */
const OTHERS_PAUSE_MS = 100;

export interface Audited {
  /** Restores the table if another program has changed it. Reports whether that was necessary. */
  audit(): Promise<boolean>;
  /** Call this after other programs have changed their own rules. */
  othersChanged(): Promise<void>;
}

export interface AuditOptions {
  readonly native: Pick<Native, "watchNftables">;
  /** Seconds between periodic audits; 0: none. */
  readonly intervalS: number;
  readonly log: (level: "info" | "error", message: string, fields?: Readonly<Record<string, unknown>>) => void;
  readonly pauseMs?: number;
  /** Called at once when other programs change their own rules. */
  readonly onOthers?: () => void;
}

/** Returns a function that stops the audits. */
export function auditRules(nat: Audited, { native, intervalS, log, pauseMs = PAUSE_MS, onOthers }: AuditOptions): () => Promise<void> {
  const audits = job("nftables-audit", () => nat.audit(), { pauseMs });
  const others = job("other-firewalls", () => nat.othersChanged(), { pauseMs: OTHERS_PAUSE_MS, backsOff: true });
  try {
    native.watchNftables(TABLE.slice(TABLE.indexOf(" ") + 1), (isTable) => {
      if (!isTable) onOthers?.();
      (isTable ? audits : others).cause();
    });
  } catch (error) {
    log("info", "the kernel doesn't report changes to the host's rules: only periodic audits find them", {
      error: (error as Error).message,
    });
  }
  const clock = intervalS === 0 ? null : setInterval(audits.cause, intervalS * 1000);
  return async () => {
    if (clock !== null) clearInterval(clock);
    await Promise.all([audits.end(), others.end()]);
  };
}
