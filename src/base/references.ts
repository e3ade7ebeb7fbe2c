// References to networks, sandboxes, services and hosts.
//
// A reference may be the start of an id, as in Docker. But `db` and `b` are hexadecimal too, so once the object with that name is gone,
// they would mean any other one whose id starts with them. Whatever changes something therefore needs six digits.
//
// "name:web" means only a name. Names and ids have no colon, so the mark is part of neither.
import { notFound } from "./errors.ts";

const MARK = "name:";

/** Returns "web" for "name:web". Null: it is a plain reference. */
export const exactName = (reference: string): string | null => (reference.startsWith(MARK) ? reference.slice(MARK.length) : null);

/** Reports whether a filter's value selects the object with this id and these names. */
export function refersTo(reference: string, id: string, names: readonly (string | undefined)[]): boolean {
  return names.includes(exactName(reference) ?? reference) || (reference !== "" && id.startsWith(reference));
}

/** What the caller will do with the object that a reference means. */
export type Use = "show" | "change" | "remove";

const CHANGE_DIGITS_MIN = 6;

/** Reports whether a reference is too short to mean an id for this use. */
export const isShortId = (reference: string, use: Use): boolean => use !== "show" && reference.length < CHANGE_DIGITS_MIN;

/** The error for a reference that is no name, and only matches an id with too few digits. `what`: "sandbox". */
export const shortIdError = (what: string, reference: string): Error =>
  notFound(`${what} ${reference} not found; if you mean an id, give at least its first ${CHANGE_DIGITS_MIN} digits`, { missing: "object" });

/** The names that an object has in the API. */
interface Inspected {
  readonly id: string;
  readonly name: string;
  readonly displayName?: string | undefined;
  readonly project?: string | undefined;
  readonly composeService?: string;
}

/** For callers that inspect an object, and then use it for a change. Throws NOT_FOUND if too few digits of its id have found it. */
export function refuseShortId(what: string, reference: string, { id, name, displayName, project, composeService }: Inspected): void {
  if ([name, displayName, project, composeService?.split("/")[1]].includes(reference)) return;
  if (id.startsWith(reference) && isShortId(reference, "change")) throw shortIdError(what, reference);
}
