// The methods of NodeService that list, accept and restore warnings.
import type { AcceptedWarnings } from "../diagnostics/accepted.ts";
import type { Shown } from "../diagnostics/shown.ts";
import type { AllHandlers } from "./server.ts";

export interface WarningFacts {
  readonly accepted: AcceptedWarnings;
  /** Returns all that is wrong at the moment, including what is accepted. */
  diagnostics(): Promise<readonly Shown[]>;
  /** Updates the warnings with anything that is otherwise only checked periodically. */
  refreshWarnings?(): Promise<void>;
}

type WarningHandlers = Pick<AllHandlers["node"], "ListWarnings" | "AcceptWarning" | "RestoreWarning">;

export function warningHandlers(facts: WarningFacts): WarningHandlers {
  const { accepted } = facts;
  const present = async (): Promise<readonly Shown[]> => {
    await facts.refreshWarnings?.();
    return await facts.diagnostics();
  };
  return {
    async ListWarnings() {
      return { diagnostics: [...(await present())], accepted: accepted.all };
    },
    async AcceptWarning(request) {
      return { warning: await accepted.accept(request, await present(), new Date().toISOString()) };
    },
    async RestoreWarning(request) {
      return { warning: await accepted.restore(request, await present()) };
    },
  };
}
