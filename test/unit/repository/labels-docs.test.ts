// docs/labels.md lists exactly the labels and options that the code reads.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { DEPLOY_LABEL } from "../../../src/cluster/deploy.ts";
import { DRIVER_OPTION, NETWORK_OPTION } from "../../../src/controller/views/engine-options.ts";
import { KNOWN_LABELS } from "../../../src/controller/views/label-warnings.ts";
import { OF_USERS as ENDPOINT_OPTIONS } from "../../../src/docker/protocol/options.ts";
import { BRIDGE_OPTIONS } from "../../../src/drivers/bridge/options.ts";
import { IPVLAN_OPTIONS } from "../../../src/drivers/ipvlan/options.ts";
import { MACVLAN_OPTIONS } from "../../../src/drivers/macvlan/options.ts";
import { ENABLE_IPV4, ENABLE_IPV6 } from "../../../src/drivers/options.ts";
import { OVERLAY_OPTIONS } from "../../../src/drivers/overlay/options.ts";
import { ROUTED_OPTIONS } from "../../../src/drivers/routed/options.ts";
import { OPTIONS as DOMAIN_OPTIONS } from "../../../src/net/domain.ts";
import { DOOR_LABEL, DOOR_PORTS_LABEL } from "../../../src/records/doors.ts";
import { LIST_LABELS } from "../../../src/records/label-spelling.ts";

const PAGE = readFileSync(join(ROOT, "docs/labels.md"), "utf8");

const distinctKeys = (words: readonly string[]): string[] => [...new Set(words.map((word) => word.replace(/=.*/, "")))].sort();

/** The words in the first column of the section's tables. */
function listedUnder(heading: string): string[] {
  const section = PAGE.split(/^## /m).find((one) => one.startsWith(heading)) ?? "";
  const cells = Array.from(section.matchAll(/^\| (`[^|]*) \|/gm), ([, cell = ""]) => cell);
  const words = cells.flatMap((cell) => Array.from(cell.matchAll(/`([^`]+)`/g), ([, word = ""]) => word));
  return distinctKeys(words.map((word) => word.replace(/^\.\.\./, "com.docker.network.")));
}

const ofDrivers = [BRIDGE_OPTIONS, OVERLAY_OPTIONS, ROUTED_OPTIONS, MACVLAN_OPTIONS, IPVLAN_OPTIONS]
  .flatMap((schema) => Object.values(schema).map(({ key }) => key))
  // Only Weft's own network `bridge` has this one.
  .filter((key) => key !== BRIDGE_OPTIONS.defaultBridge.key);

it.each([
  ["Labels of containers", [...KNOWN_LABELS, ...LIST_LABELS]],
  ["Domain options", DOMAIN_OPTIONS],
  ["Network options", [...ofDrivers, ENABLE_IPV4, ENABLE_IPV6, DRIVER_OPTION, NETWORK_OPTION, "weft.gateway"]],
  ["Endpoint options", ENDPOINT_OPTIONS],
  ["Labels of hosts", [DEPLOY_LABEL, DOOR_LABEL, DOOR_PORTS_LABEL]],
])("has all %s", (heading, known) => {
  expect(listedUnder(heading)).toEqual(distinctKeys(known));
});
