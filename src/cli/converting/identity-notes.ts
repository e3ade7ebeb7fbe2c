// What the preview and the result say about the project's id, and about the owners of its data.

import { someOf } from "../../base/text.ts";
import { ID_LABEL } from "../../records/project-ids.ts";
import { COPIES } from "./drivers/settings.ts";
import type { Prepared } from "./prepare.ts";
import type { Request } from "./request.ts";
import { commandFor, plainWish } from "./wish.ts";

const DATA_COMMAND = "`weft project data` shows the mounts, their owners, and what `up -d` would do on a host.";

/** Says which rules hold afterwards. */
function ownerLines({ plan, config }: Pick<Prepared, "plan" | "config">): string[] {
  const { id, whyNone, otherId } = plan.identity;
  if (id === "") return whyNone === "" ? [] : [`The project gets no id, because ${whyNone}.`];
  if (whyNone !== "") return [`The project's id ${id} has no effect yet, because ${whyNone}.`];
  if (otherId !== "")
    return [`The project's id is ${id}, but the cluster's project of this name has ${otherId}. So they share neither names nor data.`];
  const hasCopies = Object.values(config.services).some(({ labels }) => labels?.[COPIES] === "true");
  const exception = hasCopies ? `, unless it has ${COPIES}: "true"` : "";
  return [`The project's id is ${id}. Each service with data has one owner${exception}. Only \`weft project move\` changes an owner.`];
}

const writesId = ({ change }: Prepared): boolean => change?.amendment?.written.some(({ path }) => path.at(-1) === ID_LABEL) === true;

/** For the preview. */
export function identityNotes(prepared: Prepared): string[] {
  const { id } = prepared.plan.identity;
  const line = `The files get the label \`${ID_LABEL}: ${id}\`. It must be the same on all hosts, and a staging copy needs another id.`;
  return [...(writesId(prepared) && id !== "" ? [line] : []), ...ownerLines(prepared)];
}

/** For the result. The preview has explained the rules. */
export function identityResult(prepared: Prepared, { project, facts }: Request): string[] {
  const { id, whyNone, otherId } = prepared.plan.identity;
  if (id === "" || whyNone !== "") return ownerLines(prepared);
  if (otherId !== "") return [...ownerLines(prepared), DATA_COMMAND];
  const line = `The project's id is ${id}. ${DATA_COMMAND}`;
  if (facts.hosts.length === 0) return [line];
  const command = commandFor(project.name, plainWish("cluster"));
  return [line, `It also runs on ${someOf(facts.hosts)}. If it lacks the id there, run \`${command}\` there too.`];
}
