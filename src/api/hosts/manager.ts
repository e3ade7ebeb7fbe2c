// ManagerService: what members ask of the manager, with their own rights.
import { WeftError } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import type { Manager } from "../../cluster/manager/manager.ts";
import type { ManagerLink } from "../../cluster/protocol.ts";
import { callerOf, holderOf } from "../../trust/credentials.ts";
import type { CallContext, Handlers } from "../calls.ts";
import { toFailure } from "../status.ts";
import {
  batchMessages,
  drainOf,
  endpointMessages,
  inUseOf,
  locationIn,
  networkClaimOf,
  networkOf,
  partOf,
  publicationOf,
  rowChangeOf,
  serviceRowOf,
  tokenRequestOf,
  updateOf,
} from "./messages.ts";
import { BETWEEN, SESSION_METADATA } from "./services.ts";

/** The changes that the link only accepts from other managers. */
const changeHandlers = (linkOf: (context: CallContext) => ManagerLink) =>
  ({
    async CreateNetwork({ network }, context) {
      await linkOf(context).createNetwork(networkOf(network));
      return {};
    },
    async ChangeNetwork({ before, after }, context) {
      await linkOf(context).changeNetwork({ before: networkOf(before), after: networkOf(after) });
      return {};
    },
    async RemoveNetwork({ networkId }, context) {
      await linkOf(context).removeNetwork(networkId);
      return {};
    },
    async ChangeService({ before, after }, context) {
      await linkOf(context).changeService({ before: serviceRowOf(before), after: serviceRowOf(after) });
      return {};
    },
    async ChangeProject({ change }, context) {
      await linkOf(context).changeProject(rowChangeOf(change ?? { key: "", before: "", after: "" }));
      return {};
    },
    async ChangeRows({ changes }, context) {
      await linkOf(context).changeRows(changes.map(rowChangeOf));
      return {};
    },
    async CreateToken({ token }, context) {
      const { secret, row } = await linkOf(context).createToken(tokenRequestOf(token));
      return { secret, row: JSON.stringify(row) };
    },
    RemoveToken: async ({ reference }, context) => ({ row: JSON.stringify(await linkOf(context).removeToken(reference)) }),
    UpdateNode: async ({ node, update }, context) => ({
      row: JSON.stringify(await linkOf(context).updateNode(node, updateOf(update))),
    }),
    RemoveNode: async ({ node }, context) => ({ row: JSON.stringify(await linkOf(context).removeNode(node)) }),
  }) satisfies Partial<Handlers<typeof BETWEEN.manager>>;

export function managerHandlers(manager: () => Manager | null, log: Logger): Handlers<typeof BETWEEN.manager> {
  const linkOf = ({ connection }: CallContext): ManagerLink => {
    const [session = ""] = connection.metadata.get(SESSION_METADATA);
    const current = manager();
    // The caller will soon follow another manager, and repeat the request there.
    if (current === null) throw new WeftError("ABORTED", "this host no longer serves the cluster: try again");
    const print = callerOf(connection) ?? "";
    const node = current.nodeOf(print, () => holderOf(connection));
    return current.linkFor(node?.id ?? "", String(session), print);
  };
  return {
    async *Follow({ revision, life, part, location, ...request }, context) {
      const known = { ...request, ...locationIn(location), ...partOf(part), revision: Number(revision), life: Number(life) };
      for await (const batch of linkOf(context).follow(known, context.signal)) yield* batchMessages(batch);
    },
    async Describe({ location, ...facts }, context) {
      await linkOf(context).describe({ ...facts, ...locationIn(location) });
      return {};
    },
    async Claim({ id, networkId, ipv4, ipv6, forService }, context) {
      try {
        const claimed = await linkOf(context).claim({ networkId, ipv4: ipv4 || null, ipv6: ipv6 || null, forService });
        return { id, ipv4: claimed.ipv4 ?? "", ipv6: claimed.ipv6 ?? "" };
      } catch (error) {
        return { id, ...toFailure(error, BETWEEN.manager.Claim.path, log) };
      }
    },
    async Release({ addresses }, context) {
      await linkOf(context).release(addresses);
      return {};
    },
    async ClaimRanges(claim, context) {
      await linkOf(context).claimRanges(claim);
      return {};
    },
    async ReleaseRanges(release, context) {
      await linkOf(context).releaseRanges(release);
      return {};
    },
    async Publish(request, context) {
      await linkOf(context).publish(publicationOf(request));
      return {};
    },
    async ReportDrain({ drain }, context) {
      await linkOf(context).reportDrain(drainOf(drain));
      return {};
    },
    async ReportInUse({ inUse }, context) {
      await linkOf(context).reportInUse(inUseOf(inUse));
      return {};
    },
    ClaimNetwork: async ({ claim }, context) => ({ networkId: await linkOf(context).claimNetwork(networkClaimOf(claim)) }),
    async KeepNetworks({ names }, context) {
      await linkOf(context).keepNetworks(names);
      return {};
    },
    async *Endpoints({ networkIds }, context) {
      yield* endpointMessages(await linkOf(context).endpoints(networkIds));
    },
    CountEndpoints: async (_request, context) => ({ counts: await linkOf(context).countEndpoints() }),
    async Leave(_request, context) {
      await linkOf(context).leave();
      return {};
    },
    ...changeHandlers(linkOf),
    async DoorKeys({ keys }, context) {
      return { rows: (await linkOf(context).doorKeys(keys)).map((row) => JSON.stringify(row)) };
    },
    async Renew({ fingerprint }, context) {
      const { certificate, managerSecrets } = await linkOf(context).renew(fingerprint, callerOf(context.connection) ?? undefined);
      return { certificate, authorityKey: managerSecrets?.authorityKey ?? "" };
    },
  };
}
