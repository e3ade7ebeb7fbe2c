// Gathers the diagnostics of all subsystems, and sends their changes to the journal and to `weft events`.
import { faultNotes } from "../api/fault.ts";
import { inspectAll, showAll } from "../api/warnings.ts";
import type { Logger } from "../base/log.ts";
import type { ClusterAdmin } from "../cluster/admin.ts";
import type { CnmController } from "../controller/controller.ts";
import type { Diagnostic } from "../diagnostics/diagnostic.ts";
import { Monitor } from "../diagnostics/monitor.ts";
import { causesFirst } from "../diagnostics/order.ts";
import type { Shown } from "../diagnostics/shown.ts";
import type { Doors } from "../doors/doors.ts";
import type { Faults } from "../faults/faults.ts";

export interface Diagnosed {
  readonly controller: CnmController;
  readonly cluster: ClusterAdmin;
  readonly faults: Faults;
  readonly doors: Pick<Doors, "withoutFalseAlarms">;
  readonly log: Logger;
}

/** `others`: those of the subsystems that only the daemon knows. */
export function monitorDiagnostics({ controller, cluster, faults, doors, log }: Diagnosed, others: () => readonly Diagnostic[]): Monitor {
  const read = async (): Promise<Shown[]> => {
    const [ofVeths, ofFaults] = await Promise.all([controller.sandboxes.vethWarnings(), faultNotes(faults), cluster.readFirewall?.()]);
    const { state, warnings, notes } = cluster.status();
    const ofObjects = inspectAll(controller, state === "alone" ? null : cluster);
    const all = [controller.warnings(), warnings, others(), ofVeths, ofObjects, controller.notes(), notes, ofFaults];
    return showAll(causesFirst(await doors.withoutFalseAlarms(all.flat())), controller.names);
  };
  return new Monitor({
    read,
    report(action, { code, severity, subjectKind: kind, subject: name, message, text }) {
      if (action === "clear") log.info({ code }, `cleared: ${text}`);
      else log[severity === "note" ? "info" : "warn"]({ code }, message);
      controller.events.report("diagnostic", action, code, { severity, kind, name, message });
    },
  });
}
