// Remembers what `weft project convert` has done to each project on this host. The command line needs that for `--undo`, and
// lost-conversions.ts to notice a network that has returned to Docker's bridge. A record outlasts `docker compose down`.
//
// A network that the command line takes out of the record has returned on purpose, so its containers aren't closed (closures/verdict.ts).
// It asks to keep them closed if it only restores the state before a failed conversion, in which no allowlist was open.
import { isAbsolute } from "node:path";
import { exhausted, invalidArgument } from "../../base/errors.ts";
import type { Conversion } from "../../controller/state/engines.ts";
import type { DockerRecords } from "../records.ts";

/** The daemon keeps all records in memory. */
export const CONVERSION_LIMITS = { projects: 1000, networks: 256, nameBytes: 255, fileBytes: 4096, editsBytes: 256 * 1024 } as const;

/** What any version of Compose allows. The name becomes a part of a key, and of commands in a warning. */
const PROJECT_NAME = /^[\w.-]+$/;

function checkSize(what: string, text: string, bytesMax: number): void {
  const bytes = Buffer.byteLength(text);
  if (bytes > bytesMax) throw invalidArgument(`cannot record the conversion: ${what} has ${bytes} bytes, and the limit is ${bytesMax}`);
}

function checkConversion(project: string, { networks, file, edits, composeVersion }: Conversion): void {
  checkSize("the project's name", project, CONVERSION_LIMITS.nameBytes);
  if (!PROJECT_NAME.test(project))
    throw invalidArgument(`invalid project name ${JSON.stringify(project)}: use only letters, digits, "_", "." and "-"`);
  if (networks.length > CONVERSION_LIMITS.networks) {
    throw invalidArgument(
      `cannot record the conversion: it has ${networks.length} networks, and the limit is ${CONVERSION_LIMITS.networks}`,
    );
  }
  for (const name of networks) checkSize("a network's name", name, CONVERSION_LIMITS.nameBytes);
  checkSize("the file's path", file, CONVERSION_LIMITS.fileBytes);
  if (file !== "" && !isAbsolute(file)) throw invalidArgument(`invalid file ${JSON.stringify(file)}: use an absolute path`);
  checkSize("its version of Compose", composeVersion, CONVERSION_LIMITS.nameBytes);
  checkSize("the list of its edits", edits, CONVERSION_LIMITS.editsBytes);
}

async function noteReturned(records: DockerRecords, project: string, converted: readonly string[], keepsClosed: boolean): Promise<void> {
  const tables = keepsClosed ? [records.returned] : [records.returned, records.conversions];
  const before = tables.flatMap((table) => table.get(project)?.networks ?? []);
  const networks = [...new Set(before)].filter((name) => !converted.includes(name));
  if (networks.length > 0 || records.returned.has(project))
    await records.set("returned/", project, networks.length > 0 ? { networks } : null);
}

/** For a project that a user has removed. */
export async function forgetConversion(records: DockerRecords, project: string): Promise<void> {
  await setConversion(records, project, null);
  if (records.returned.has(project)) await records.set("returned/", project, null);
}

/** Resolves once the record would survive a crash. Null: none of the project's networks is converted. */
export async function setConversion(
  records: DockerRecords,
  project: string,
  conversion: Conversion | null,
  keepsClosed = false,
): Promise<void> {
  const isKnown = records.conversions.has(project);
  if (conversion === null) {
    await noteReturned(records, project, [], keepsClosed);
    if (isKnown || records.hasDamaged(`conversion/${project}`)) await records.set("conversion/", project, null);
    return;
  }
  checkConversion(project, conversion);
  if (!isKnown && records.conversions.size >= CONVERSION_LIMITS.projects) {
    const [oldest] = records.conversions.keys();
    throw exhausted(
      `this host remembers ${CONVERSION_LIMITS.projects} conversions, which is the limit: forget projects that are gone, as with \`weft project rm ${oldest}\``,
    );
  }
  const { networks, file, edits, composeVersion } = conversion;
  await noteReturned(records, project, networks, keepsClosed);
  await records.set("conversion/", project, { networks: [...new Set(networks)], file, edits, composeVersion });
}
