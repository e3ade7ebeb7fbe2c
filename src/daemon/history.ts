// Opens the history, saves it, and connects it to the engine's refusals and the events.
import { systemClock } from "../base/clock.ts";
import { job } from "../base/jobs.ts";
import type { Logger } from "../base/log.ts";
import type { Config } from "../config/load.ts";
import type { RefusedAttempt } from "../controller/apply/refused-attempts.ts";
import type { CnmController } from "../controller/controller.ts";
import { deleteHistory, historyPath, readHistory, writeHistory } from "../history/file.ts";
import { History } from "../history/history.ts";
import { refusedName, worded } from "../history/names.ts";
import { Saver } from "../history/saver.ts";
import type { Peer, Row } from "../history/types.ts";
import { endsOf, portText, resultText } from "../history/words.ts";
import { isPublic } from "../observe/peers.ts";
import { composeReference } from "../records/compose-references.ts";
import { type ComposeNames, composeNamesOf } from "../records/projects.ts";
import type { Teardown } from "./teardown.ts";

const CHECK_MS = 5000;

interface Needs {
  readonly config: Pick<Config, "history" | "stateDir">;
  readonly log: Pick<Logger, "warn">;
  readonly teardown: Pick<Teardown, "push">;
  /** Whether the history stays in memory. */
  readonly isShortLived?: boolean;
}

/** Returns the name under which observation records a container of Docker. Undefined: it doesn't know the container. */
type Observed = (name: string) => string | undefined;

const serviceOf = (compose: ComposeNames | null | undefined, name: string, observed: Observed): string =>
  compose ? composeReference(compose) : (observed(name) ?? name);

/** Null: it isn't kept. */
function refusedPeer({ name, address, end }: RefusedAttempt, observed: Observed): Peer | null {
  if (address === "") return refusedName(name);
  if (end?.kind === "gateway") return { kind: "host", name: "", isPublic: false };
  if (end !== undefined && end.kind !== "host")
    return { kind: "service", name: serviceOf(end.compose, end.name, observed), isPublic: false };
  return { kind: name === "" ? "address" : "name", name: name || address, isPublic: isPublic(address) };
}

/** Observation can't see a refused name, and takes a refused connection for one that failed. */
export function recordRefusal(history: History, attempt: RefusedAttempt, observed: Observed): void {
  const { sandbox, isCaller, isAudit, address, protocol, port, guesses = [] } = attempt;
  const service = serviceOf(composeNamesOf(sandbox), sandbox.name, observed);
  const counts = {
    connections: 0,
    sentBytes: 0,
    receivedBytes: 0,
    closed: 0,
    unanswered: 0,
    refused: Number(!isAudit),
    isAudited: isAudit || undefined,
  };
  const sharedAddress = guesses.length === 0 ? undefined : address;
  for (const name of guesses.length === 0 ? [attempt.name] : guesses) {
    const peer = refusedPeer({ ...attempt, name }, observed);
    if (peer !== null) history.add({ service, direction: isCaller ? "in" : "out", peer, protocol, port, sharedAddress, ...counts });
    if (peer?.kind !== "name") break;
  }
}

function eventAttributes(row: Row): Record<string, string> {
  const words = worded(row);
  const [client, server] = endsOf(words);
  return {
    ...(row.direction === "in" ? { client } : { server: row.sharedAddress ?? server }),
    port: portText(words),
    result: resultText(words),
  };
}

/** The history is saved for the last time after everything that starts later has stopped. Null: it is switched off. */
export async function openHistory(
  needs: Needs,
  controller: Pick<CnmController, "allowlists" | "events">,
  observed: Observed,
): Promise<History | null> {
  const { config, log, teardown, isShortLived } = needs;
  const path = historyPath(config.stateDir);
  if (!config.history) {
    const deleting = job("history", () => deleteHistory(path));
    await deleting.next();
    teardown.push("history", () => deleting.end());
    return null;
  }
  const history = new History(Date.now, isShortLived ? undefined : await readHistory(path, (message) => log.warn(message)));
  history.noticed = (row) => controller.events.report("connection", "new", row.service, eventAttributes(row));
  controller.allowlists.onRefusedAttempt((attempt) => recordRefusal(history, attempt, observed));
  controller.allowlists.onResolvedName(({ sandbox, name }) =>
    history.forgetLookup(serviceOf(composeNamesOf(sandbox), sandbox.name, observed), name),
  );
  const saver = new Saver(history, async (contents) => (isShortLived ? 0 : await writeHistory(path, contents)), systemClock.monotonicMs);
  const saves = job("history", () => saver.saveIfDue(), { everyMs: CHECK_MS });
  teardown.push("history", async () => {
    await saves.end();
    await saver.save().catch((error: Error) => log.warn(error.message));
  });
  return history;
}
