// The allowlists in the labels of a container that Weft can no longer refuse, as with podman. A list with a mistake allows nothing.
import { orNull } from "../base/errors.ts";
import { misspeltLists } from "../records/label-spelling.ts";
import type { SandboxRecord } from "../records/records.ts";
import { AUDIT_LABEL, isAudit, type OwnLists } from "./audit.ts";
import { requestedWords } from "./words.ts";

type Labelled = Pick<SandboxRecord, "labels" | "doubtful">;

export interface ListLabel {
  readonly direction: "egress" | "ingress";
  /** Safe to print. */
  readonly key: string;
  /** Null: its key is misspelt, or its value is invalid. */
  readonly words: readonly string[] | null;
}

/** A label that may come from the image counts too, because a list only ever restricts. */
export function listLabels({ labels, doubtful }: Labelled): ListLabel[] {
  const all = { ...doubtful?.labels, ...labels };
  return (["egress", "ingress"] as const).flatMap((direction): ListLabel | [] => {
    const key = `weft.${direction}`;
    const [misspelt, text] = [misspeltLists(all).find(({ meant }) => meant === key), all[key]];
    if (misspelt !== undefined) return { direction, key: misspelt.shown, words: null };
    return text === undefined ? [] : { direction, key, words: orNull(() => requestedWords(direction, [text])) };
  });
}

export function listsOfLabels(sandbox: Labelled): OwnLists {
  const found = listLabels(sandbox);
  const lists = Object.fromEntries(found.map(({ direction, words }) => [direction, words ?? ["none"]]));
  return found.length > 0 && orNull(() => isAudit(sandbox.labels[AUDIT_LABEL])) ? { audit: lists } : lists;
}
