// Renders a diagnostic for its reader: in the syntax of Weft, Docker, Compose or CNI, and with Compose's names for objects.
import { parted, render, type Syntax, spell, stepsIn } from "../base/phrase.ts";
import { printableInLine } from "../base/text-output.ts";
import { type Diagnostic, isUrgent } from "./diagnostic.ts";

/** The fields of the API's message. */
export interface Shown extends Pick<Diagnostic, "code" | "severity"> {
  readonly subjectKind: Diagnostic["subject"]["kind"];
  readonly subject: string;
  readonly text: string;
  readonly remedy: string;
  readonly steps: { readonly kind: string; readonly text: string }[];
  readonly syntax: Syntax;
  readonly message: string;
  readonly urgent: boolean;
  /** The subject, by a name that outlasts its container. Empty: this host. */
  readonly object: string;
}

export interface Names {
  syntaxOf(subject: Diagnostic["subject"]): Syntax;
  /** Replaces Weft's names in a text with Compose's. */
  shown(text: string): string;
  /** Returns "shop/web" for a container of Compose, and otherwise null. */
  composeServiceOf?(container: string): string | null;
}

/** Sentences quote labels and settings, so control characters in them are shown as escapes. */
export function show(one: Diagnostic, names: Names): Shown {
  const { code, severity, subject, phrase } = one;
  const shown = (text: string): string => printableInLine(names.shown(text));
  const syntax = names.syntaxOf(subject);
  const [text, remedy] = parted(phrase, syntax);
  const steps = stepsIn(phrase.slice(Math.max(0, phrase.indexOf(null))));
  const name = names.shown(`${subject.kind} ${subject.name}`).slice(subject.kind.length + 1);
  const service = subject.kind === "sandbox" ? names.composeServiceOf?.(subject.name) : null;
  return {
    code,
    severity,
    subjectKind: subject.kind,
    subject: name,
    text: shown(text),
    remedy: shown(remedy),
    steps: steps.map((step) => ({ kind: step.kind, text: names.shown(spell(step, syntax)) })),
    syntax,
    message: shown(render(phrase, syntax)),
    urgent: isUrgent(one),
    object: one.object ?? service ?? name,
  };
}
