// 0.7.0 gives some services a dummy password, which today's hosts strip when a row arrives. But a manager of 0.7.0 only changes a row if
// the caller's copy equals its own.

const DUMMY_USER = "(needs a newer Weft)";

type Fields = Readonly<Record<string, unknown>>;

const hasFields = (value: unknown): value is Fields => typeof value === "object" && value !== null;

/** Returns the row with the dummy passwords that its stored form has, at any depth. `stored` undefined: the two don't differ. */
export function withDummyPasswords<Row>(row: Row, stored: unknown): Row {
  if (!hasFields(row) || !hasFields(stored)) return row;
  if (Array.isArray(row)) return row.map((item, at) => withDummyPasswords(item, stored[at])) as Row;
  const fields = Object.fromEntries(Object.entries(row).map(([name, value]) => [name, withDummyPasswords(value, stored[name])]));
  const hash = hasFields(stored.passwords) ? stored.passwords[DUMMY_USER] : undefined;
  if (hash === undefined) return fields as Row;
  return { ...fields, passwords: { ...(row.passwords as Fields | undefined), [DUMMY_USER]: hash } } as Row;
}
