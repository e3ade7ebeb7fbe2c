// Which network gets a container's default routes.
import { expect, it } from "vitest";
import { chooseRoutes, type Place } from "../../../../src/docker/gateway/routes.ts";
import { storedEndpoint, storedNetwork } from "../../../support/docker/docker-places.ts";

/** "NAME DRIVER WORD...". The words: a number is the priority, v6 adds IPv6, and gateway, egress and internal describe the network. */
function place(text: string): Place {
  const [name = "", driver = "", ...words] = text.split(" ");
  const gateways = { 4: `${name} 4`, ...(words.includes("v6") && { 6: `${name} 6` }) };
  const [hasEgressList, isInternal] = [words.includes("egress"), words.includes("internal")];
  const isPreferred = hasEgressList || words.includes("gateway");
  const stored = storedEndpoint(storedNetwork(name, { driver, isInternal }), {
    priority: Number(words.find((word) => /^-?\d$/.test(word)) ?? 0),
    gateways: driver !== "weft" || isPreferred ? gateways : {},
    isOnGatewayBridge: name === "gwbridge",
  });
  return driver === "weft" ? { ...stored, exit: { gateways, isPreferred, hasEgressList } } : stored;
}

it.each<[string, string[], string | undefined, string | undefined]>([
  ["the first by name", ["b weft", "a weft"], "a", undefined],
  ["a network with both families", ["b weft v6", "a weft"], "b", "b"],
  ["the higher priority, for the families that it has", ["a weft v6", "b weft 1"], "b", "a"],
  ["a network with weft.gateway", ["a weft v6 1", "b weft gateway"], "b", "a"],
  ["an allowlist, and no IPv6 around it", ["a weft gateway v6", "b weft egress"], "b", undefined],
  ["Weft, beside a Docker bridge", ["a bridge", "b weft"], "b", undefined],
  ["that bridge, for the family that Weft's network lacks", ["a bridge v6", "b weft"], "b", "a"],
  ["that bridge, if it has the higher priority", ["a bridge 1", "b weft"], "a", undefined],
  ["never that bridge beside an allowlist", ["a bridge v6 9", "b weft egress"], "b", undefined],
  ["never an internal network", ["a bridge internal 9", "b weft"], "b", undefined],
  ["the LAN", ["a weft v6", "b macvlan"], "b", "a"],
  ["Weft, if it has a higher priority than the LAN", ["a macvlan", "b weft 1"], "b", undefined],
  ["Docker's choice between the LAN and weft.gateway", ["a weft gateway", "b macvlan"], "a", undefined],
  ["docker_gwbridge, if another network needs it", ["a weft v6 5", "gwbridge bridge"], "gwbridge", "a"],
])("is %s", (_, places, ipv4, ipv6) => {
  for (const order of [places, places.toReversed()]) {
    const chosen = chooseRoutes(order.map(place));
    expect([chosen[4]?.network.name, chosen[6]?.network.name]).toEqual([ipv4, ipv6]);
  }
});
