// References to networks, sandboxes, services and hosts that mean only a name: "name:web".
//
// A plain reference may also be the start of an id, as in Docker. So once the sandbox `db` is gone, "db" means any other one whose id
// starts with these digits. The mark is part of the text, and no field of a request, because older daemons ignore unknown fields. They
// find nothing for this text, since names and ids have no colon.

const MARK = "name:";

/** Returns "web" for "name:web". Null: it is a plain reference. */
export const exactName = (reference: string): string | null => (reference.startsWith(MARK) ? reference.slice(MARK.length) : null);

/** Reports whether a filter's value selects the object with this id and these names. */
export function refersTo(reference: string, id: string, names: readonly (string | undefined)[]): boolean {
  return names.includes(exactName(reference) ?? reference) || (reference !== "" && id.startsWith(reference));
}
