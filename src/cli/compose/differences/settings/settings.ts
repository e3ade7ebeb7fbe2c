// Compares a service's settings with its container, row by row. A setting without a row is never taken for equal.
import { isDeepStrictEqual } from "node:util";
import { fieldsOf } from "../../without-compose.ts";
import type { Finding } from "../finding.ts";
import { HOST_ROWS } from "./host.ts";
import { PORT_ROWS } from "./ports.ts";
import { PROCESS_ROWS } from "./process.ts";
import { type Subject, textsOf } from "./row.ts";

const ROWS = new Map([...PORT_ROWS, ...PROCESS_ROWS, ...HOST_ROWS]);

/** differences.ts compares these in other ways, or they have no effect on a container. */
const WITHOUT_ROW =
  /^(image|environment|env_file|label_file|networks|secrets|configs|external_links|deploy|build|develop|depends_on|profiles|pull_policy|scale|attach|extends|platform|x-.*)$/;
/** Their values may have passwords, or are too long for a line. */
const UNSHOWN = ["command", "entrypoint", "healthcheck", "logging", "security_opt", "annotations"];

const shown = (value: unknown): string => textsOf(value).join(", ") || "unset";

function differenceText(key: string, inFiles: unknown, running: unknown): string {
  if (UNSHOWN.includes(key)) return `its \`${key}\` differs from that in the files`;
  if (key !== "labels") return `its \`${key}\` is ${shown(running)}, but ${shown(inFiles)} in the files`;
  const names = Object.keys({ ...fieldsOf(inFiles), ...fieldsOf(running) });
  return `its labels differ from those in the files: ${names.filter((name) => fieldsOf(inFiles)[name] !== fieldsOf(running)[name]).join(", ")}`;
}

export function settingFindings(subject: Subject): Finding[] {
  const differing = [...ROWS].flatMap(([key, row]): Finding[] => {
    const { inFiles, running } = row(subject);
    return isDeepStrictEqual(inFiles, running) ? [] : [{ kind: "settings", what: differenceText(key, inFiles, running) }];
  });
  const unknown = Object.keys(subject.service).filter((key) => !ROWS.has(key) && !WITHOUT_ROW.test(key));
  if (unknown.length === 0) return differing;
  return [
    ...differing,
    { kind: "unknown", what: `Weft can't compare its ${unknown.map((key) => `\`${key}\``).join(", ")} with the files` },
  ];
}
