// Completes the plan that an interrupted conversion has left in a project's folder (cli/converting/plan.ts). That file isn't in the store,
// so this runs whenever it is read.
import type { Json } from "../store.ts";
import { isObject, type JsonObject } from "./migration.ts";

/** Format 1 only changes the last of the project's files. */
function fromFirstFormat(plan: JsonObject): JsonObject {
  const { format, files, texts, ...rest } = plan;
  if (format !== 1 || !Array.isArray(files) || !isObject(texts)) return plan;
  const [last, { found, to, from }] = [files.at(-1), texts];
  if (typeof last !== "string" || found === undefined || to === undefined || from === undefined) return plan;
  const sideWith = (text: Json): JsonObject => ({
    files: text === null ? files.slice(0, -1) : files,
    texts: { [last]: text },
    previous: null,
    conversion: null,
  });
  return { ...rest, format: 2, found: { [last]: found }, to: sideWith(to), from: sideWith(from) };
}

const withDefaults = (list: readonly Json[], defaults: JsonObject): Json[] =>
  list.map((one) => (isObject(one) ? { ...defaults, ...one } : one));

/** Returns today's form of a plan. */
export function migratePlan(stored: Json): Json {
  if (!isObject(stored)) return stored;
  const { networks, guests } = stored;
  if (!Array.isArray(networks) || !Array.isArray(guests)) return stored;
  return {
    keepsClosed: false,
    ...fromFirstFormat(stored),
    networks: withDefaults(networks, { changes: [] }),
    guests: withDefaults(guests, { isAsleep: false }),
  };
}
