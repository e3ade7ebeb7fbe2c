// The areas that can be compared, the most visible ones first.
import { beside } from "./areas/beside.mjs";
import { commands } from "./areas/commands.mjs";
import { connect } from "./areas/connect.mjs";
import { inside } from "./areas/inside.mjs";
import { names } from "./areas/names.mjs";
import { networks } from "./areas/networks.mjs";
import { ports, reach } from "./areas/ports.mjs";
import { refusals } from "./areas/refusals.mjs";
import { services } from "./areas/services.mjs";

/** @type {Map<string, (pair: import("./pair.mjs").Pair) => Promise<void>>} */
export const AREAS = new Map([
  ["networks", networks],
  ["commands", commands],
  ["refusals", refusals],
  ["connect", connect],
  ["inside", inside],
  ["names", names],
  ["ports", ports],
  ["reach", reach],
  ["services", services],
  // This is the last area, because it starts each engine next to the other.
  ["beside", beside],
]);
