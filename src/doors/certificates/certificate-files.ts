// Writes a domain's certificate and key into certificates/<name> in the state directory, for programs that end TLS themselves.
//
// The folder is the request: Docker creates it for a bind mount, so a Compose file needs nothing else. Only those who may mount the host's
// files can ask, and no key is on disk without that. A key that would also let its reader pose as another service needs a setting.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { command, type Diagnostic, diagnostic, remedy, say } from "../../diagnostics/diagnostic.ts";
import { isWildcard } from "../../net/domain.ts";
import type { ServiceRecord } from "../../records/records.ts";
import { ForeignFolder } from "../process/foreign-folder.ts";
import type { Pair } from "./rows.ts";

const [CHAIN, KEY] = ["fullchain.pem", "privkey.pem"];

export interface FileSources {
  readonly services: readonly Pick<ServiceRecord, "domains">[];
  /** The certificate that this host's door shows for a domain. Null: none yet. "elsewhere": this host may not have its key. */
  readonly certificateOf: (name: string) => (Pair & { readonly names: readonly string[] }) | "elsewhere" | null;
  /** The setting `door.sharedKeys`. */
  readonly sharedKeys: readonly string[];
  readonly hostName: string;
}

function foldersIn(path: string): string[] {
  try {
    return readdirSync(path, { withFileTypes: true }).flatMap((entry) => (entry.isDirectory() ? entry.name : []));
  } catch {
    return [];
  }
}

function fill(files: ForeignFolder, folder: string, name: string, sources: FileSources): Diagnostic | null {
  const { services, certificateOf, sharedKeys, hostName } = sources;
  const usersOf = (one: string): FileSources["services"] =>
    services.filter(({ domains = [] }) => domains.some((each) => each.name === one));
  const [service] = usersOf(name);
  // The files stay during `docker compose down`, so the program finds them at its next start.
  if (service === undefined && files.list().includes(KEY)) return null;
  if (service === undefined)
    return diagnostic(
      "certificate-files-unknown",
      name,
    )`${folder} gets no certificate, because no service has the domain ${name}: ${remedy`add the domain, or remove the folder`}`;
  const certificate = certificateOf(name);
  if (certificate === null) return null;
  const refuse = (problem: Diagnostic): Diagnostic => {
    for (const file of [KEY, CHAIN]) files.remove(file);
    return problem;
  };
  if (certificate === "elsewhere")
    return refuse(
      diagnostic(
        "certificate-files-no-keys",
        name,
      )`${folder} gets no certificate, because this worker doesn't have the keys of the cluster's domains: ${remedy`run ${command(`weft node update --door on ${hostName}`)} on a manager`}`,
    );
  const isOwn = (one: string): boolean => !isWildcard(one) && usersOf(one).length === 1 && usersOf(one)[0] === service;
  const other = certificate.names.find((one) => !isOwn(one));
  if (other !== undefined && !sharedKeys.includes(name)) {
    const why = isWildcard(other) ? say`is valid for all of ${other}` : say`is valid for ${other}, which isn't this service's alone`;
    return refuse(
      diagnostic(
        "certificate-files-shared",
        name,
      )`${folder} gets no certificate, because its key ${why}: ${remedy`to allow that, add "${name}" to the setting door.sharedKeys, and restart the daemon`}`,
    );
  }
  const { uid, gid } = files.stats;
  // The chain comes last: programs that watch it then find its key.
  if (!files.has(KEY, certificate.key, { uid, gid })) files.write(KEY, certificate.key, { uid, gid }, 0o600);
  if (!files.has(CHAIN, certificate.certificate, { uid, gid })) files.write(CHAIN, certificate.certificate, { uid, gid }, 0o644);
  return null;
}

/** `sources` is only called if there is a folder. The folder for *.example.com is _.example.com. */
export function keepCertificateFiles(stateDir: string, sources: () => FileSources): Diagnostic[] {
  const parent = join(stateDir, "certificates");
  let known: FileSources | undefined;
  return foldersIn(parent).flatMap((entry): Diagnostic | Diagnostic[] => {
    const [folder, name] = [join(parent, entry), entry.replace(/^_\./, "*.")];
    known ??= sources();
    try {
      return ForeignFolder.open(folder, (files) => fill(files, folder, name, known!)) ?? [];
    } catch (error) {
      const reason = (error as NodeJS.ErrnoException).code ?? (error as Error).message;
      return diagnostic(
        "certificate-files-failed",
        name,
      )`${folder} gets no certificate, because Weft can't write there (${reason}): ${remedy`check the disk's free space, and that ${CHAIN} and ${KEY} aren't folders. Mount the whole folder, not its files`}`;
    }
  });
}
