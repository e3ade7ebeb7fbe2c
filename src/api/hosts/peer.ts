// PeerService: what the members of a cluster ask each other.

import { unavailable, WeftError } from "../../base/errors.ts";
import { overlayAddress } from "../../cluster/node-places.ts";
import type { PeerAnswers } from "../../cluster/wire.ts";
import type { ForeignFaults } from "../../faults/foreign-faults.ts";
import { BEGIN_FAULT_FIELDS } from "../../previous-release/cluster.ts";
import { callerOf, holderOf, isManager } from "../../trust/credentials.ts";
import type { Handlers } from "../calls.ts";
import { faultRequestOf } from "../fault-request.ts";
import type { Diagnostic } from "../generated/weft/v1/Diagnostic.ts";
import type { FollowConnectionsResponse } from "../generated/weft/v1/FollowConnectionsResponse.ts";
import type { WatchConnectionsRequest__Output } from "../generated/weft/v1/WatchConnectionsRequest.ts";
import { selectorOf } from "../policy.ts";
import { type Membership, refusal } from "./guard.ts";
import { portsOf, reachedAtOf } from "./messages.ts";
import { answerProbe, type OverlayProbing } from "./overlay-probe.ts";
import { addressOfPeer } from "./port-probe.ts";
import { answerPublicProbe } from "./public-probe.ts";
import { BETWEEN } from "./services.ts";

const NAME_MAX = 128;

/** The host's connections for managers, until the signal aborts. */
export type HostWatch = (selection: WatchConnectionsRequest__Output, signal: AbortSignal) => AsyncIterable<FollowConnectionsResponse>;

export interface PeerOptions extends Membership {
  /** Of this host. */
  readonly addresses: readonly string[];
  /** 0: any free port, the same at all addresses. */
  readonly port: number;
  readonly answers: PeerAnswers;
  /** How this host finds out whether overlay traffic passes. Absent: it can't. */
  readonly probing?: OverlayProbing;
  /** Absent: this host doesn't report them. */
  readonly watch?: HostWatch;
  /** Absent: this host reports none. */
  readonly diagnostics?: () => Promise<Diagnostic[]>;
  /** Accepts faults from other hosts. Absent: this host accepts none. */
  readonly faults?: Pick<ForeignFaults, "begin" | "end" | "find" | "renew">;
}

export function peerHandlers(options: PeerOptions): Handlers<typeof BETWEEN.peer> {
  const { answers, addresses, probing, watch, diagnostics, faults, ...membership } = options;
  return {
    async Ping({ clone }, { connection }) {
      return { hasOriginal: clone && answers.cloned?.(callerOf(connection) ?? "", addressOfPeer(connection.getPeer())) === true };
    },
    async Locate({ reached, ...request }, { connection }) {
      if (answers.locating === undefined) throw unavailable("this host doesn't call others back");
      const caller = {
        fingerprint: callerOf(connection) ?? "",
        node: holderOf(connection)?.node ?? "",
        seen: addressOfPeer(connection.getPeer()),
      };
      const { seen, answered } = await answers.locating.locate(caller, {
        ...request,
        ...(reached === "" ? {} : { reached: reachedAtOf(reached) }),
      });
      return { seen, answered: [...answered] };
    },
    async Hail({ word, publicProbe, pathMtuBytes }, { connection }) {
      answers.pathMtu?.(callerOf(connection) ?? "", pathMtuBytes);
      if (publicProbe !== null) return await answerPublicProbe(options, addressOfPeer(connection.getPeer()), word, publicProbe);
      const caller = answers.callerAt(callerOf(connection) ?? "");
      const address = caller === null ? null : overlayAddress(addresses, caller.addresses);
      if (caller === null || address === null) return { heard: [], able: false };
      return await answerProbe(probing, addresses, { address, vxlanPort: caller.vxlanPort }, word);
    },
    Sync: async ({ states }, { connection }) => ({ states: answers.sync(callerOf(connection) ?? "", states) }),
    async Standing() {
      const { managers, ...standing } = answers.standing();
      return { ...standing, managers: [...managers] };
    },
    async TakeOver({ store, revision }, { connection }) {
      await answers.takeOver(callerOf(connection) ?? "", { store, revision: Number(revision) });
      return {};
    },
    async Uses({ endpoints }) {
      const leaving = endpoints.map(({ since, ...endpoint }) => ({ ...endpoint, since: Number(since) }));
      return { uses: [...(await answers.uses(leaving))] };
    },
    async RefusedPorts({ service, ports }) {
      const { reasons, addresses } = await answers.refusedPorts(service, portsOf(ports));
      return { reasons, addresses: [...addresses] };
    },
    UsedSubnets: async ({ subnets }) => ({ uses: [...(await answers.usedSubnets(subnets))] }),
    async Wake({ sandbox, by, ports }) {
      // The name is stored, and shown in terminals.
      await answers.wake(sandbox, { by: by.replace(/[^\w.:-]/g, "").slice(0, NAME_MAX) || "another host", ports });
      return {};
    },
    async Announce({ places }, { connection }) {
      if (!isManager(connection)) throw new WeftError("PERMISSION_DENIED", "only managers can say where managers are");
      answers.announce(callerOf(connection) ?? "", places);
      return {};
    },
    async *FollowConnections({ selection }, { connection, signal }) {
      if (watch === undefined || selection === null) throw unavailable("this host doesn't report its connections");
      for await (const news of watch(selection, signal)) {
        // The caller may no longer be a manager.
        const { path } = BETWEEN.peer.FollowConnections;
        const refused = refusal(path, callerOf(connection), membership, () => holderOf(connection));
        if (refused !== null) throw refused;
        yield news;
      }
    },
    ListDiagnostics: async () => ({ diagnostics: (await diagnostics?.()) ?? [] }),
    async FindSandboxes({ selectors }) {
      if (faults === undefined) throw unavailable("this host doesn't accept faults from other hosts");
      return { found: faults.find(selectors.map(selectorOf)).map((names) => ({ names: [...names] })) };
    },
    async BeginFault({ id, home, fault }) {
      if (faults === undefined || fault === null) throw unavailable("this host doesn't accept faults from other hosts");
      await faults.begin({ id, home, request: faultRequestOf(fault) }, fault.dryRun);
      return BEGIN_FAULT_FIELDS;
    },
    async RenewFault({ id, ends }) {
      if (!ends) return { full: String((await faults?.renew(id)) ?? 0n) };
      await faults?.end(id);
      return { full: "0" };
    },
  };
}
