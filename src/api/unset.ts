// Protobuf sends a missing list as an empty one. So a response names the restrictions that its object doesn't have in the field `unset`,
// and the library lets a program send these back (library/empty-values.ts).

/** Returns the names of the fields that are missing, or are empty lists. */
export const unsetAmong = (fields: Readonly<Record<string, unknown>>): string[] =>
  Object.keys(fields).filter((name) => fields[name] === undefined || (Array.isArray(fields[name]) && fields[name].length === 0));
