// The addresses that the subnets in a laptop's allowlist don't include, even if they appear after the list was made.
//
// No laptop reaches this host. A grant doesn't reach front doors either, unless it names them, because they lead to the sites of other
// networks.
import { addressBits, parseAddress } from "../../net/address.ts";
import { formatPrefix, parsePrefix, prefixOf, prefixWithout } from "../../net/prefix.ts";
import { bareAddress } from "../../net/text.ts";
import type { Allowed } from "../../policy/words.ts";
import { isDoor } from "../../records/doors.ts";
import { isGrantSession, laptopOf } from "../../records/laptops.ts";
import type { Id, SandboxRecord } from "../../records/records.ts";
import type { PlanContext } from "../state/plan-context.ts";
import type { EndpointView } from "./endpoints.ts";
import { addressesOf } from "./policies.ts";

type Records = Pick<PlanContext, "state" | "cluster">;

function doorAddresses({ state, cluster }: Records, network: Id): string[] {
  const isOne = (record: Parameters<typeof isDoor>[0] | undefined): boolean => record !== undefined && isDoor(record);
  const here = state.endpointsOfNetwork(network).filter(({ sandboxId }) => isOne(state.sandboxes.get(sandboxId ?? "")));
  const elsewhere = (cluster?.endpointsOf(network) ?? []).filter(({ member }) => isOne(state.services.get(member?.service ?? "")));
  return [...here, ...elsewhere].flatMap(addressesOf);
}

/** Returns the list without those addresses. Lists of other sandboxes stay as they are. */
export function withLaptopHoles(
  context: Records,
  sandbox: SandboxRecord,
  view: EndpointView,
  list: readonly Allowed[],
): readonly Allowed[] {
  if (laptopOf(sandbox) === null) return list;
  const { driver, network } = view;
  const own = driver.hostInterfaces(network).flatMap(({ addresses = [] }) => addresses.map(bareAddress));
  const holes = [...own, ...(isGrantSession(sandbox) ? doorAddresses(context, network.id) : [])]
    .map((text) => parseAddress(text))
    .map((address) => prefixOf(address, addressBits(address.family)));
  return list.flatMap((one): Allowed[] =>
    one.kind === "prefix" ? prefixWithout(parsePrefix(one.prefix), holes).map((part) => ({ ...one, prefix: formatPrefix(part) })) : [one],
  );
}
