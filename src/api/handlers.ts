// The handlers of all services. Each service has its own file.
import type { ClusterAdmin } from "../cluster/admin.ts";
import type { Controller } from "../controller/controller.ts";
import type { DatapathService } from "../datapath/datapath-api.ts";
import type { DoorAdmin } from "../doors/doors.ts";
import type { Faults } from "../faults/faults.ts";
import type { KeyService } from "../keys/key-service.ts";
import { clusterHandlers } from "./cluster.ts";
import { diagnosticsHandlers } from "./diagnostics.ts";
import { domainHandlers } from "./domain.ts";
import { endpointHandlers } from "./endpoint.ts";
import { eventHandlers } from "./event.ts";
import { faultHandlers } from "./fault.ts";
import { keyHandlers } from "./key.ts";
import { leaseHandlers } from "./lease.ts";
import { networkHandlers } from "./network.ts";
import { type NodeFacts, nodeHandlers } from "./node.ts";
import { policyHandlers } from "./policy.ts";
import { projectHandlers } from "./project.ts";
import { routeHandlers } from "./route.ts";
import { sandboxHandlers } from "./sandbox.ts";
import type { AllHandlers } from "./server.ts";
import { serviceHandlers } from "./service.ts";
import { withShownNames } from "./shown-names.ts";
import { staticPeerHandlers } from "./static-peer.ts";

export function allHandlers(
  controller: Controller,
  datapath: DatapathService,
  keys: KeyService,
  cluster: ClusterAdmin,
  faults: Faults,
  doors: DoorAdmin,
  facts: NodeFacts,
): AllHandlers {
  const handlers: AllHandlers = {
    network: networkHandlers(controller),
    endpoint: endpointHandlers(controller),
    sandbox: sandboxHandlers(controller, datapath, facts.stateDir),
    service: serviceHandlers(controller, doors),
    domain: domainHandlers(doors, controller),
    event: eventHandlers(controller),
    node: nodeHandlers(controller, datapath, keys, cluster, facts),
    project: projectHandlers(controller, facts),
    route: routeHandlers(controller, facts),
    policy: policyHandlers(controller, facts.observation ?? null, facts.history ?? null),
    fault: faultHandlers(faults, controller),
    lease: leaseHandlers(controller),
    staticPeer: staticPeerHandlers(controller),
    key: keyHandlers(controller, keys, cluster),
    cluster: clusterHandlers(cluster, doors, () => controller.warnings(), facts.replacement),
    diagnostics: diagnosticsHandlers(controller, datapath, keys, cluster, faults, facts.history ?? null, facts.observation ?? null),
  };
  return withShownNames(handlers, controller.names.shown);
}
