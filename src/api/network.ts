// NetworkService.

import { invalidArgument } from "../base/errors.ts";
import type { Controller } from "../controller/controller.ts";
import type { CreateNetworkRequest } from "../controller/types.ts";
import { idleLabels } from "../records/idle-labels.ts";
import { shownNetworkName } from "../records/projects.ts";
import type { NetworkRecord } from "../records/records.ts";
import { checkDockerLabel, policyOf } from "../records/roles.ts";
import { networkEndpointMessage, networkMessage, present } from "./convert.ts";
import type { CreateNetworkRequest__Output } from "./generated/weft/v1/CreateNetworkRequest.ts";
import type { IpamConfig__Output } from "./generated/weft/v1/IpamConfig.ts";
import { booleanFilter, filtered, hasLabel, inNaturalOrder, type Matchers, matching, pruneMatcher } from "./lists.ts";
import type { AllHandlers } from "./server.ts";
import { messagesOf, warningFields } from "./warnings.ts";

function ipamRequest(message: IpamConfig__Output): NonNullable<CreateNetworkRequest["ipam"]>[number] {
  return {
    ...present({ subnet: message.subnet, ipRange: message.ipRange, gateway: message.gateway }),
    ...(Object.keys(message.auxAddresses).length > 0 ? { auxAddresses: message.auxAddresses } : {}),
  };
}

function createRequest(message: CreateNetworkRequest__Output): CreateNetworkRequest {
  return {
    name: message.name,
    ...present({ driver: message.driver, ipamDriver: message.ipamDriver, scope: message.scope, configFrom: message.configFrom }),
    ...present({ enableIpv4: message.enableIpv4, enableIpv6: message.enableIpv6, lease: message.lease }),
    ...(message.ipam.length > 0 ? { ipam: message.ipam.map(ipamRequest) } : {}),
    ipamOptions: message.ipamOptions,
    internal: message.internal,
    attachable: message.attachable,
    ingress: message.ingress,
    configOnly: message.configOnly,
    options: message.options,
    labels: message.labels,
  };
}

function matchers(controller: Controller): Matchers<NetworkRecord> {
  return {
    name: (value) => matching(value, ({ name }) => name, shownNetworkName),
    id: (value) => matching(value, ({ id }) => id),
    driver: (value) => (network) => network.driver === value,
    // Docker's name for this scope is "swarm".
    scope: (value) => (network) => network.scope === (value === "swarm" ? "global" : value),
    label: (value) => (network) => hasLabel(network.labels, value),
    type: (value) => {
      if (value !== "builtin" && value !== "custom")
        throw invalidArgument(`invalid value for filter 'type': must be 'builtin' or 'custom', not '${value}'`);
      return (network) => policyOf(network).isPredefined === (value === "builtin");
    },
    dangling: (value) => {
      const wanted = booleanFilter("dangling", value);
      return (network) => (!policyOf(network).isPredefined && controller.networks.inspect(network.id).endpoints.length === 0) === wanted;
    },
  };
}

export function networkHandlers(controller: Controller): AllHandlers["network"] {
  return {
    async Create(request) {
      checkDockerLabel(request.labels);
      const network = await controller.leases.creating(request.lease, () => controller.networks.create(createRequest(request)));
      return {
        network: networkMessage(network),
        warnings: [
          ...messagesOf(controller.networks.inspect(network.id).warnings, controller.names),
          ...idleLabels("network", request.labels),
        ],
      };
    },
    async List(request) {
      const networks = filtered(controller.networks.list(), request.filters, matchers(controller));
      return { networks: inNaturalOrder(networks, shownNetworkName).map(networkMessage) };
    },
    async Inspect(request) {
      const view = await controller.withAllEndpoints(request.network, (warnings) => {
        const found = controller.networks.inspect(request.network);
        return { ...found, warnings: [...found.warnings, ...warnings] };
      });
      return {
        network: networkMessage({ ...view.network, options: { ...view.chosenOptions, ...view.network.options } }),
        endpoints: view.endpoints.map(networkEndpointMessage),
        peers: view.peers.map(({ address, port }) => ({ address, port })),
        subnets: view.subnets,
        ...warningFields(view.warnings, controller.names),
      };
    },
    async ListNames({ network }) {
      const names = await controller.withAllEndpoints(network, () => controller.networks.names(network));
      return { names: names.map((one) => ({ ...one, aliases: [...one.aliases], ports: [...one.ports] })) };
    },
    async Remove(request) {
      return { network: networkMessage(await controller.networks.remove(request.network)) };
    },
    async Prune(request) {
      const removed = await controller.networks.prune(pruneMatcher(request.filters, Date.now()));
      return { networks: removed.map(networkMessage) };
    },
    async Expose(request) {
      if (request.all && request.from.length > 0) throw invalidArgument("from and all can't be combined: set one of them");
      if (!request.all && request.from.length === 0)
        throw invalidArgument("from has no clients: list them, set all to admit everybody, or call Hide to admit nobody");
      const { network, routes, warnings } = await controller.networks.expose(request.network, request.from);
      return { network: networkMessage(network), routes: [...routes], warnings: messagesOf(warnings, controller.names) };
    },
    async Hide(request) {
      return { network: networkMessage(await controller.networks.hide(request.network)) };
    },
  };
}
