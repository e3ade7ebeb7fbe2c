// What declarations are computed from (plan/owners.ts). Everything here is either constant, or announces its changes to the computations
// that have read it (src/base/tracked.ts). A function of the plan that reads anything else doesn't compile. To give the plan new state,
// put that into a `Tracked` or a `TrackedMap`, and add it here.
import type { TrackedMap } from "../../base/tracked.ts";
import type { Declaration } from "../../datapath/declarations.ts";
import type { NameService } from "../../dns/names.ts";
import type { Drivers, Underlay } from "../../drivers/driver.ts";
import type { KeyService } from "../../keys/key-service.ts";
import type { NearRange } from "../../nat/types.ts";
import type { OpenNames } from "../../policy/open-names.ts";
import type { PlacedStation } from "../../policy/stations.ts";
import type { Id, PublishedPort } from "../../records/records.ts";
import type { Attached } from "./attached.ts";
import type { DeclaredOwners } from "./declared.ts";
import type { Grandfathering } from "./grandfathering.ts";
import type { MemberWatch } from "./members.ts";
import type { OverShare } from "./over-share.ts";
import type { HasRights } from "./rights.ts";
import type { PlanRecords } from "./tracked-records.ts";
import type { PlanRows } from "./tracked-rows.ts";

/** The names and addresses that a fault selects on each side. */
export interface FaultEnds {
  /** Empty: it hasn't started. */
  readonly id: string;
  readonly from: readonly string[];
  readonly to: readonly string[];
}

export interface FaultPlan {
  ends?(): readonly FaultEnds[];
  /** What the current faults need from the data path. Null: there are none. `placed`: whom they can affect. */
  declaration(placed: () => readonly PlacedStation[]): Declaration | null;
  /** The id of a fault that lets no such connection work. `network`: the id of the one that has these addresses. */
  cutting?(way: Readonly<Record<"network" | "client" | "server" | "protocol", string> & { port: number }>): string | null;
}

/** `rights` counts as constant: it only matters when an interface is created (plan/veths.ts). */
export interface PlanContext extends HasRights {
  readonly drivers: Drivers;
  readonly state: PlanRecords;
  readonly cluster?: PlanRows;
  readonly underlay: Underlay;
  readonly grandfathering: Grandfathering;
  readonly attached: Attached;
  readonly keys?: Pick<KeyService, "hasPeer">;
  readonly members: Pick<MemberWatch, "state">;
  readonly names: Pick<NameService, "extraHosts">;
  readonly faults?: FaultPlan;
  /** The ranges of other hosts whose packets arrive on uplinks. */
  readonly ranges: { readonly near: readonly NearRange[] };
  /** Endpoints without an interface: an engine hasn't moved it yet, or their namespace is gone. */
  readonly absent: Pick<ReadonlyMap<Id, true>, "has">;
  /** The declared endpoints of other hosts. */
  readonly remoteEndpoints: Pick<ReadonlyMap<Id, unknown>, "has">;
  /** The ports that this host opens for cluster services, if it can't open all of them. */
  readonly openPorts: ReadonlyMap<Id, readonly PublishedPort[]>;
  /** Endpoints that are leaving their services, as reported by other hosts, with their `since`. Newer rows replace this. */
  readonly leavingElsewhere: ReadonlyMap<Id, number>;
  /** Kubernetes namespaces whose policies allow nothing here, because they need more rules than there is room for (policy/shares.ts). */
  readonly overShare: Pick<OverShare, "namespaces" | "note">;
  /** What programs have added to their interfaces on a LAN, by endpoint (plan/secondary-addresses.ts). */
  readonly further: {
    /** MACs on macvlan, addresses on ipvlan. Of two endpoints that claim the same, the earlier one gets it. */
    readonly claims: TrackedMap<Id, readonly string[]>;
    /** The claimed MACs that netns/mac-holder.ts holds. */
    readonly held: TrackedMap<Id, readonly string[]>;
  };
  /** The projects of the containers that may do no work, by their sandboxes' ids (apply/spares.ts). */
  readonly spares: Pick<ReadonlyMap<Id, string>, "get" | "has">;
  readonly declared: Pick<DeclaredOwners, "isMissing">;
  /** Each address of a name has an owner of its own, which is computed whenever that entry changes (apply/open-names.ts). */
  readonly openNames: Pick<OpenNames, "find" | "of">;
  /** `listed`: the setting `door.private`. `closed`: the services whose sites are closed by their labels (src/projects/access.ts). */
  readonly door?: { readonly listed: readonly string[]; readonly closed?: Map<Id, true> };
}
