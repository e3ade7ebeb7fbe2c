// A diagnostic says what is wrong at the moment, and what to do about it. It exists as long as its cause: most are computed from the
// present state whenever somebody asks.
//
//   diagnostic("label-unknown", name)`container ${name} has the unknown label ${key}: ${remedy`use ${label(meant)}`}`
//
// Programs read the code and the subject, and never the sentence. src/api/warnings.ts collects all diagnostics, and spells their remedies
// for the user of the subject. monitor.ts reports them to the journal, the events and the metrics, so no other code has to log them.
// To add one, give it a line in codes/ and in test/support/manual/remedies.ts, and a test that calls `expectRemedy`
// (test/support/diagnostics.ts). If it isn't an error, decide whether it belongs in codes/urgent.ts.
import { type Phrase, type Said, say } from "../base/phrase.ts";
import { CLUSTER } from "./codes/cluster.ts";
import { CONTAINERS } from "./codes/containers.ts";
import { HOST } from "./codes/host.ts";
import type { Meaning, Severity, SubjectKind } from "./codes/meaning.ts";
import { NETWORKS } from "./codes/networks.ts";
import { SERVICES } from "./codes/services.ts";
import { URGENT } from "./codes/urgent.ts";

export { command, label, option, type Phrase, remedy, say } from "../base/phrase.ts";

/** Users search for codes and alert on them, so none is renamed or reused. */
export const CODES = { ...HOST, ...NETWORKS, ...CONTAINERS, ...SERVICES, ...CLUSTER } satisfies Record<string, Meaning>;
export type Code = keyof typeof CODES;

export interface Diagnostic {
  readonly code: Code;
  readonly severity: Severity;
  /** The name is empty for this host. */
  readonly subject: { readonly kind: SubjectKind; readonly name: string };
  /** The text, and then the remedy. */
  readonly phrase: Phrase;
  /** What a user would accept it for, if the subject is only this host: a port, or a project. */
  readonly object?: string;
  /** It is urgent, although others with its code aren't. */
  readonly isUrgent?: true;
}

const URGENT_CODES: ReadonlySet<Code> = new Set(URGENT);

/** Reports whether it is an error, or else exposes a service, endangers data or keeps a site down. */
export const isUrgent = (one: Pick<Diagnostic, "code" | "severity" | "isUrgent">): boolean =>
  one.severity === "error" || URGENT_CODES.has(one.code) || one.isUrgent === true;

/** Returns the tag for a diagnostic's sentence. `name`: of its subject. */
export const diagnostic =
  (code: Code, name = "", details: Pick<Diagnostic, "object" | "isUrgent"> = {}) =>
  (texts: TemplateStringsArray, ...values: Said[]): Diagnostic => {
    const [severity, kind] = CODES[code] as Meaning;
    return { code, severity, subject: { kind, name }, phrase: say(texts, ...values), ...details };
  };
