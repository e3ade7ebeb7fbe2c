// weft cluster ca --rotate --stolen: shows the progress of the replacement on stderr, and at the end what is left for the user.
import type { ReplaceSecretsResponse__Output } from "../api/generated/weft/v1/ReplaceSecretsResponse.ts";
import { ReportedError } from "./errors.ts";
import type { CliSession } from "./session.ts";

const UNFINISHED = "the replacement isn't finished, and the thief's keys may still work: run `weft cluster ca --rotate --stolen` again";

const listItem = (text: string, details: readonly string[]): string => `- ${text}\n${details.map((line) => `    ${line}\n`).join("")}`;

function section(heading: string, items: readonly string[]): string[] {
  return items.length === 0 ? [] : [`${heading}\n${items.join("")}`];
}

function show(session: CliSession, { beganAt, finished, steps, tasks }: ReplaceSecretsResponse__Output): void {
  const document = {
    BeganAt: beganAt,
    Finished: finished,
    Steps: steps.map(({ kind, state, text, details }) => ({ Kind: kind, State: state, Text: text, Details: details })),
    Tasks: tasks.map(({ kind, text, subjects }) => ({ Kind: kind, Text: text, Subjects: subjects })),
  };
  const stepItems = (isDone: boolean, isRevocation: boolean): string[] =>
    steps
      .filter(({ kind, state }) => (state === "replaced") === isDone && (kind === "revocation") === isRevocation)
      .map(({ text, details }) => listItem(text, details));
  const taskItems = tasks.map(({ text, subjects }) => listItem(text, subjects));
  session.printObject(document, () =>
    [
      ...section("Weft has replaced:", stepItems(true, false)),
      ...section("Weft has revoked:", stepItems(true, true)),
      ...section("Not replaced yet:", stepItems(false, false)),
      ...section("Not revoked yet:", stepItems(false, true)),
      ...section("Only you can do the rest:", taskItems),
    ].join("\n"),
  );
}

/** Each line is shown once. Only the first open step is under way. */
function progressLines({ steps }: ReplaceSecretsResponse__Output): string[] {
  const current = steps.find(({ state }) => state === "waiting" || state === "blocked");
  return steps.flatMap((step) => {
    const [done, doing] = step.kind === "revocation" ? ["revoked", "revoking"] : ["replaced", "replacing"];
    if (step.state === "replaced") return `${done} ${step.text}`;
    return step === current || step.details.length > 0 ? [`${doing} ${step.text}`, ...step.details.map((line) => `  ${line}`)] : [];
  });
}

/** Fails unless Weft has replaced all that it can. */
export async function replaceSecrets(session: CliSession): Promise<void> {
  const shown = new Set<string>();
  let last: ReplaceSecretsResponse__Output | null = null;
  for await (const progress of session.client.stream("cluster", "ReplaceSecrets", {}, session.host.interrupted())) {
    last = progress;
    for (const line of progressLines(progress)) {
      if (!shown.has(line) && !session.quiet) session.report(line);
      shown.add(line);
    }
  }
  if (last !== null) show(session, last);
  if (last?.finished) return;
  session.report(UNFINISHED);
  throw new ReportedError();
}
