// Applies the stored objects when the daemon starts, and deletes leftovers that no stored object accounts for.
//
// The steps are in the order of `restore`. A step that fails for one object is reported, and the others continue: a broken network must not
// take the host's other networks down.
import { join } from "node:path";
import { shortId } from "../../base/text.ts";
import { hasOwnFiles } from "../../records/own-files.ts";
import type { Id, SandboxRecord } from "../../records/records.ts";
import { requireRules, settleHost } from "../apply/host-rules.ts";
import { configureOrWarn } from "../apply/networks.ts";
import { remoteDeclarations } from "../apply/other-hosts.ts";
import { followAddresses } from "../apply/overlaps.ts";
import { forgetKeys } from "../apply/peer-keys.ts";
import { announce, applySysctls, configureInterface, settingsOf } from "../apply/sandboxes.ts";
import { settlePorts } from "../apply/service-ports.ts";
import { followMember } from "../apply/services.ts";
import { settleAll } from "../apply/settle.ts";
import { followSpares } from "../apply/spares.ts";
import { findMoved } from "../changes/containers/moved-interfaces.ts";
import { repairEgress } from "../changes/endpoints/connections.ts";
import { leaveUnused } from "../changes/endpoints/host.ts";
import { hasResolver } from "../checks/sandbox-settings.ts";
import { viewEndpoints } from "../plan/endpoints.ts";
import { type SandboxInterface, sandboxInterfaces } from "../plan/interfaces.ts";
import { allRemoteEndpoints } from "../plan/other-hosts.ts";
import { throwFirstFailure } from "../state/commit.ts";
import type { Context } from "../state/context.ts";
import { endpointOwner, networkOwner } from "../state/declared.ts";
import { inParallel } from "../state/in-parallel.ts";
import { HOST } from "../state/inputs.ts";
import { namespaceFolder, stackInode } from "../views/sandboxes.ts";
import { storedSandboxIds } from "./discard.ts";
import { deleteRenamed } from "./repair.ts";

export interface RestoreReport {
  readonly networks: number;
  readonly sandboxes: number;
  readonly endpoints: number;
  /** Paths of deleted namespaces that belonged to no sandbox. */
  readonly deletedNamespaces: readonly string[];
  /** Names of sandboxes whose namespace was recreated. The programs in the old one have ended. */
  readonly recreated: readonly string[];
  /** Names of sandboxes whose namespace came from a user or another sandbox and no longer exists. */
  readonly missing: readonly string[];
  readonly failures: readonly { readonly what: string; readonly error: Error }[];
}

/** `isAfterBoot`: whether the host has booted since the last daemon, so that no namespace can be left. */
export async function restore(context: Context, isAfterBoot: boolean): Promise<RestoreReport> {
  const { inputs, state } = context;
  const failures = new Failures();
  const deletedNamespaces = await deleteLeftoverNamespaces(context, failures);
  await failures.guard("interfaces of containers", () => findMoved(context));
  const { present, recreated, missing } = await restoreNamespaces(context, failures);
  const sandboxes = [...present, ...recreated];
  const named = sandboxes.filter(hasOwnFiles);
  const resolvers = failures.guard("DNS of all sandboxes", async () => context.names.prepare?.(named));
  for (const service of state.services.values()) {
    if (service.cluster) await failures.guard(`ports of service ${service.name}`, () => settlePorts(context, service));
  }
  inputs.held.add(HOST); // until the interfaces are up that it names
  const failed = await declareStored(context, missing, failures);
  for (const network of state.networks.values()) {
    if (failed.has(networkOwner(network.id))) continue;
    await failures.guard(`network ${network.name}`, () => configureOrWarn(context, network));
  }
  inputs.held.delete(HOST);
  await settleHost(context);
  await failures.guard("the host's address translation", () => requireRules(context));
  const resumed = new Set<Id>();
  await failures.guard("interfaces of all sandboxes", () => resumeInterfaces(context, present, failed, resumed));
  await inParallel(sandboxes, (sandbox) =>
    failures.guard(`sandbox ${sandbox.name}`, () => configureSandbox(context, sandbox, recreated.includes(sandbox), failed, resumed)),
  );
  // If a connect was interrupted by a crash, there may be an egress endpoint too many or too few.
  for (const { id, name } of sandboxes) await failures.guard(`egress of sandbox ${name}`, () => repairEgress(context, id));
  await failures.guard("this host's endpoints on overlays", () => leaveUnused(context, [...state.networks.keys()]));
  await failures.guard("files of removed sandboxes", () => context.names.prune(storedSandboxIds(context)));
  await resolvers;
  await inParallel(named, (sandbox) => failures.guard(`DNS of sandbox ${sandbox.name}`, () => context.names.open(sandbox)));

  const report: RestoreReport = {
    networks: state.networks.size,
    sandboxes: state.sandboxes.size,
    endpoints: state.endpoints.size,
    deletedNamespaces,
    recreated: recreated.map(({ name }) => name),
    missing: missing.map(({ name }) => name),
    failures: failures.all,
  };
  logReport(context, report, isAfterBoot);
  return report;
}

class Failures {
  readonly all: { readonly what: string; readonly error: Error }[] = [];

  /** Runs a step and reports whether it succeeded. */
  async guard(what: string, step: () => Promise<unknown>): Promise<boolean> {
    try {
      await step();
      return true;
    } catch (error) {
      this.all.push({ what, error: error as Error });
      return false;
    }
  }
}

/**
 * Deletes namespaces in Weft's folder that belong to no stored sandbox, for example after a crash during a removal. Returns their paths.
 */
async function deleteLeftoverNamespaces(context: Context, failures: Failures): Promise<string[]> {
  const { state, namespaces } = context;
  const setAside = state.setAside.of("sandbox").map(({ id }) => join(namespaceFolder(context), shortId(id)));
  const known = new Set([...setAside, ...[...state.sandboxes.values()].map(({ namespacePath }) => namespacePath)]);
  const deleted: string[] = [];
  for (const name of await namespaces.files(namespaceFolder(context))) {
    const path = join(namespaceFolder(context), name);
    if (known.has(path)) continue;
    if (await failures.guard(`namespace ${path}`, () => namespaces.delete(path))) deleted.push(path);
  }
  return deleted;
}

interface RestoredNamespaces {
  readonly present: readonly SandboxRecord[];
  readonly recreated: readonly SandboxRecord[];
  readonly missing: readonly SandboxRecord[];
}

/** Creates missing namespaces that Weft owns, for example after the host booted. Sandboxes that share a stack are in neither list. */
async function restoreNamespaces(context: Context, failures: Failures): Promise<RestoredNamespaces> {
  const { state, namespaces } = context;
  const present: SandboxRecord[] = [];
  const recreated: SandboxRecord[] = [];
  const missing: SandboxRecord[] = [];
  const sharing = [...state.sandboxes.values()].filter(({ stack }) => stack.kind === "shared");
  const owners = [...state.sandboxes.values()].filter(({ stack }) => stack.kind !== "shared");
  await inParallel(owners, async (sandbox) => {
    if (stackInode(context, sandbox) !== null) present.push(sandbox);
    else if (sandbox.stack.kind !== "own") missing.push(sandbox);
    else if (await failures.guard(`sandbox ${sandbox.name}`, () => namespaces.create(sandbox.namespacePath))) recreated.push(sandbox);
  });
  missing.push(...sharing.filter(({ namespacePath }) => namespaces.inode(namespacePath) === null));
  return { present, recreated, missing };
}

/**
 * Declares everything in one step, except the endpoints of missing sandboxes. The data path then attaches to the TAPs that the last daemon
 * left, and creates missing ones. Returns the owners whose declaration failed.
 */
async function declareStored(context: Context, missing: readonly SandboxRecord[], failures: Failures): Promise<Failed> {
  const { absent, state } = context;
  for (const { id } of missing.flatMap((sandbox) => state.endpointsOfSandbox(sandbox.id))) absent.set(id, true);
  await failures.guard("this host's addresses", () => followAddresses(context));
  for (const sandbox of state.sandboxes.values()) if (sandbox.service !== null) followMember(context, sandbox, true);
  await failures.guard("interfaces that were renamed", () => deleteRenamed(context));
  await failures.guard("secrets of removed peers", () => forgetKeys(context));
  const remote = remoteDeclarations(
    context,
    allRemoteEndpoints(context).map((row) => [row.id, row]),
  );
  const refused = (owner: string, error: Error): void => void failures.all.push({ what: `${owner}, an endpoint of another host`, error });
  followSpares(context);
  const failed = await settleAll(context, { remote, refused });
  for (const [owner, error] of failed) failures.all.push({ what: describe(context, owner), error });
  for (const id of state.endpoints.keys()) {
    const error = failed.get(endpointOwner(id));
    if (error === undefined) continue;
    absent.set(id, true);
    context.declared.unrestored.set(id, error);
  }
  return failed;
}

/** "network web" */
function describe({ state }: Context, owner: string): string {
  const [kind, id = ""] = owner.split("/");
  const endpoint = state.endpoints.get(id);
  const sandbox = state.sandboxes.get(endpoint?.sandboxId ?? "");
  const network = state.networks.get(endpoint?.networkId ?? id);
  if (endpoint !== undefined) return `${kind} of ${sandbox?.name} on ${network?.name}`;
  return `${kind} ${network?.name ?? state.services.get(id)?.name ?? id}`;
}

type Failed = ReadonlyMap<string, Error>;

/** The sandbox's interfaces, except those whose declaration failed. */
function interfacesOf(context: Context, sandbox: SandboxRecord, failed: Failed): SandboxInterface[] {
  // An engine that moves interfaces also configures them, and may be about to do so.
  const endpoints = viewEndpoints(context, sandbox).filter(({ endpoint }) => endpoint.guest === undefined);
  return sandboxInterfaces(endpoints, sandbox).filter(({ endpointId }) => !failed.has(endpointOwner(endpointId)));
}

/** Sets up the interfaces that still have their addresses, and adds their endpoints to `resumed`. */
async function resumeInterfaces(context: Context, sandboxes: readonly SandboxRecord[], failed: Failed, resumed: Set<Id>): Promise<void> {
  const all = sandboxes.flatMap((sandbox) =>
    interfacesOf(context, sandbox, failed).map((one) => ({ id: one.endpointId, path: sandbox.namespacePath, config: settingsOf(one) })),
  );
  const outcomes = await context.namespaces.resumeAll(all);
  for (const [i, { id }] of all.entries()) if (outcomes[i]) resumed.add(id);
}

/** Configures the sandbox's interfaces except those in `resumed`. `isNew`: its namespace was created again. */
async function configureSandbox(
  context: Context,
  sandbox: SandboxRecord,
  isNew: boolean,
  failed: Failed,
  resumed: ReadonlySet<Id>,
): Promise<void> {
  const interfaces = interfacesOf(context, sandbox, failed).filter(({ endpointId }) => !resumed.has(endpointId));
  const configured = await Promise.allSettled(
    interfaces.map(async (one) => {
      // Addresses that the namespace's owner added remain.
      if (!isNew && (await context.namespaces.resume(sandbox.namespacePath, settingsOf(one)))) return;
      await configureInterface(context, sandbox, one);
      // Once is enough, because the stored MAC is the one that most neighbours remember.
      await announce(context, sandbox, one, 1);
    }),
  );
  // Not on every start, because programs in the sandbox may have changed the settings since. If the sandbox has no files yet, its creation
  // was interrupted, perhaps before this step.
  if (isNew || (hasResolver(sandbox) && !context.names.hasFiles(sandbox.id))) await applySysctls(context, sandbox);
  throwFirstFailure(configured);
}

function logReport({ log, state }: Pick<Context, "log" | "state">, report: RestoreReport, isAfterBoot: boolean): void {
  const { networks, sandboxes, endpoints } = report;
  log("info", "restored from the store", { networks, sandboxes, endpoints });
  for (const path of report.deletedNamespaces) log("info", "deleted a namespace that belongs to no sandbox", { path });
  for (const sandbox of report.recreated) {
    if (isAfterBoot) log("info", "created the namespace of a sandbox again after the boot", { sandbox });
    else log("warn", "the namespace of a sandbox was missing: created it again, empty", { sandbox });
  }
  for (const name of report.missing) {
    const sandbox = state.sandboxByName(name);
    // Its engine decides whether to restart the container.
    if (sandbox?.engine !== undefined) continue;
    const message =
      sandbox?.stack.kind === "shared"
        ? "the sandbox whose network stack this one shares is gone: remove this sandbox too"
        : "the namespace of a sandbox is gone, or its path now points to another one: remove the sandbox, or create the namespace and restart the daemon";
    log("warn", message, { sandbox: name, path: sandbox?.namespacePath });
  }
  for (const { what, error } of report.failures) log("error", `${what} could not be restored`, { error: error.message });
}
