// weft cluster store: where the cluster state is stored, which is the list of networks, addresses, names and hosts.

import { createReadStream, fchmodSync } from "node:fs";
import { resolve } from "node:path";
import type { Command } from "commander";
import type { ClusterStoreStatusResponse__Output } from "../api/generated/weft/v1/ClusterStoreStatusResponse.ts";
import type { EtcdStore } from "../api/generated/weft/v1/EtcdStore.ts";
import { whyUnreadable, whyUnwritable } from "../base/file-errors.ts";
import { consumeUpTo, MIB } from "../base/limited-input.ts";
import { render } from "../base/phrase.ts";
import { replaceFileSync } from "../base/replace-file.ts";
import { callersPath, ownerSetter } from "./callers-files.ts";
import { type AddressFlags, advertisingOf, withAddress } from "./cluster-address.ts";
import { clusterDocument } from "./cluster-state.ts";
import { addCommand, addGroup, argumentWords } from "./command.ts";
import { UsageError } from "./errors.ts";
import type { CliRun } from "./session.ts";
import { facts, figure } from "./text.ts";

export function registerStore(cluster: Command, host: CliRun): void {
  const store = addGroup(cluster, "store", "Manage the store that holds the cluster state: networks, addresses, names and hosts");
  for (const add of [registerStatus, registerMove, registerBackup, registerRestore]) add(store, host);
}

export interface EtcdFlags {
  readonly storeCa?: string;
  readonly storeCert?: string;
  readonly storeKey?: string;
}

export const withEtcdFiles = (command: Command): Command =>
  command
    .option("--store-ca <file>", "CA certificates that verify etcd's certificate; every manager needs the three files at the same paths")
    .option("--store-cert <file>", "client certificate that managers present to etcd")
    .option("--store-key <file>", "private key of that certificate");

/** Instead of addresses: the managers run the etcd themselves. */
const MANAGED_ETCD = "managed-etcd";

/**
 * Null: no etcd is named. The daemon reads the files itself, each time it connects. `flag`: the flag that names the members, for messages.
 */
export function etcdOf(members: string | undefined, flag: string, { storeCa, storeCert, storeKey }: EtcdFlags): EtcdStore | null {
  if ([members, storeCa, storeCert, storeKey].every((value) => value === undefined)) return null;
  if (members === MANAGED_ETCD) {
    if (storeCa ?? storeCert ?? storeKey) {
      throw new UsageError(
        "managers create the certificates of managed-etcd themselves: leave out --store-ca, --store-cert and --store-key",
      );
    }
    return { endpoints: [MANAGED_ETCD] };
  }
  if (!members || !storeCa || !storeCert || !storeKey) {
    throw new UsageError(`etcd needs certificates: use ${flag}, --store-ca, --store-cert and --store-key together`);
  }
  return {
    endpoints: argumentWords(members),
    ...{ authorityFile: resolve(storeCa), certificateFile: resolve(storeCert), keyFile: resolve(storeKey) },
  };
}

const BYTES_PER_MB = 1e6;

const storeDocument = (status: ClusterStoreStatusResponse__Output) => ({
  Kind: status.kind,
  Node: status.node,
  Endpoints: status.etcd?.endpoints ?? [],
  Prefix: status.prefix,
  ID: status.id,
  Revision: figure(status.revision),
  Serves: status.serves,
  Trouble: status.trouble,
  Members: status.members.map(({ endpoint, version, dbSize, leader, trouble }) => ({
    ...{ Endpoint: endpoint, Version: version, DbSize: figure(dbSize), Leader: leader, Trouble: trouble },
  })),
});

type StoreDocument = ReturnType<typeof storeDocument>;

const memberText = ({ Endpoint, Version, DbSize, Leader, Trouble }: StoreDocument["Members"][number]): string =>
  Trouble !== "" || Version === ""
    ? `${Endpoint}: ${Trouble || "it answers, but shows its version and size only to administrators"}`
    : `${Endpoint}: etcd ${Version}, ${(Number(DbSize) / BYTES_PER_MB).toFixed(1)} MB${Leader ? ", leader" : ""}`;

const storeFacts = (store: StoreDocument): string =>
  facts([
    ["kept in", store.Kind === "etcd" ? "etcd" : `a file on ${store.Node || "the serving manager"}`],
    ...store.Members.map((member): [string, string] => ["member", memberText(member)]),
    ...(store.Members.length === 0 && store.Kind === "etcd" ? [["members", store.Endpoints.join(", ")] as [string, string]] : []),
    ...(store.Prefix === "" ? [] : [["keys", store.Prefix] as [string, string]]),
    ["store", store.ID],
    ["revision", String(store.Revision)],
    ["served here", store.Serves ? "yes" : store.Trouble === "" ? "no" : `no: ${store.Trouble}`],
  ]);

function registerStatus(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "status",
    summary: "Show where the cluster state is stored, and whether the store is healthy",
    examples: ["weft cluster store status", "weft cluster store status --format '{{.Kind}}'"],
    async run(session) {
      const status = storeDocument(await session.client.call("cluster", "StoreStatus", {}));
      session.printObject(status, () => storeFacts(status));
    },
  });
}

/** What users call the store on a manager. */
const FILE = ["file", "lmdb"];

function registerMove(parent: Command, host: CliRun): void {
  const command = addCommand<EtcdFlags>(parent, host, {
    usage: "move <managed-etcd|file|urls>",
    summary: "Move the cluster state to etcd, or to a file on this manager; changes are blocked for less than a second",
    examples: [
      "weft cluster store move managed-etcd     # an etcd that the managers run themselves",
      "weft cluster store move https://192.0.2.1:2379,https://192.0.2.2:2379 --store-ca ca.pem --store-cert weft.pem --store-key weft.key",
      "weft cluster store move file",
    ],
    async run(session, [place = ""], flags) {
      const isFile = FILE.includes(place);
      if (isFile && Object.values(flags).some((value) => value !== undefined)) {
        throw new UsageError("--store-ca, --store-cert and --store-key only work with etcd");
      }
      const etcd = isFile ? null : etcdOf(place, "the members of etcd", flags);
      const { status, warnings } = await session.client.call("cluster", "MoveStore", { etcd });
      session.reportWarnings([...status!.warnings, ...warnings]);
      const where = isFile ? "a file on this host, which serves the cluster" : "etcd, and all managers serve it";
      session.printObject(clusterDocument(status!), () => `The cluster state is in ${where}.\n`);
    },
  });
  withEtcdFiles(command);
}

/** Only its owner may read the file. It appears complete or not at all. */
function writeSecretly(path: string, bytes: Buffer): void {
  const target = callersPath(path);
  const draft = `${target}.${process.pid}.new`;
  const prepare = (fd: number): void => {
    fchmodSync(fd, 0o600);
    ownerSetter(target)(draft);
  };
  try {
    replaceFileSync(target, bytes, { mode: 0o600, flush: true, draft, prepare });
  } catch (error) {
    throw new UsageError(`cannot write ${path}: ${render(whyUnwritable(error))}`);
  }
}

function registerBackup(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "backup <file>",
    summary: "Write the cluster state and its CA key to a file; - for stdout",
    examples: ["weft cluster store backup /var/backups/weft.json", "weft cluster store backup - | age -r age1... > weft.age"],
    async run(session, [path = ""]) {
      const { document, warnings } = await session.client.call("cluster", "BackupStore", {});
      session.reportWarnings(warnings);
      if (path === "-") return void session.host.stdout.write(document);
      writeSecretly(path, document);
      session.report(`The backup is in ${path}. Anyone who can read it can join hosts to the cluster, so protect it like a private key.`);
    },
  });
}

/** The daemon accepts no larger request. */
const BACKUP_BYTES_MAX = 64 * MIB;

interface RestoreFlags extends AddressFlags {
  readonly force?: boolean;
}

const listed = (what: string, names: readonly string[]): string => (names.length === 0 ? "" : `Restored ${what}: ${names.join(", ")}\n`);

function registerRestore(parent: Command, host: CliRun): void {
  const command = addCommand<RestoreFlags>(parent, host, {
    usage: "restore <file>",
    summary: "Restore networks and services that the cluster has lost or, on a host without a cluster, the whole cluster; - for stdin",
    examples: ["weft cluster store restore /var/backups/weft.json", "age -d weft.age | weft cluster store restore -"],
    async run(session, [path = ""], { force = false, ...flags }) {
      const document =
        path === "-"
          ? await session.host.readInput(BACKUP_BYTES_MAX)
          : await consumeUpTo(createReadStream(callersPath(path)), BACKUP_BYTES_MAX).catch((error: Error) => {
              throw new UsageError(`cannot read ${path}: ${render(whyUnreadable(error))}`);
            });
      if (document === null)
        throw new UsageError(
          `${path === "-" ? "standard input" : path} has more than ${BACKUP_BYTES_MAX / MIB} MiB, which is too large for a backup`,
        );
      const { status, networks, services, warnings } = await session.client.call("cluster", "RestoreStore", {
        ...{ document, force, ...advertisingOf(flags) },
      });
      session.reportWarnings(warnings);
      const nothing =
        networks.length + services.length === 0 && warnings.length === 0
          ? "Nothing to restore: the cluster has everything that is in the backup.\n"
          : "";
      session.printObject(
        { ...clusterDocument(status!), RestoredNetworks: networks, RestoredServices: services },
        () => `${nothing}${listed("networks", networks)}${listed("services", services)}`,
      );
    },
  }).option("-f, --force", "restore the whole cluster even if one of its managers answers");
  withAddress(command);
}
