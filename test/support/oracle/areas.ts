// The areas that can be compared, the most visible ones first.
import { beside } from "./areas/beside.ts";
import { commands } from "./areas/commands.ts";
import { connect } from "./areas/connect.ts";
import { inside } from "./areas/inside.ts";
import { names } from "./areas/names.ts";
import { networks } from "./areas/networks.ts";
import { ports, reach } from "./areas/ports.ts";
import { refusals } from "./areas/refusals.ts";
import { services } from "./areas/services.ts";
import type { Pair } from "./pair.ts";

export const AREAS = new Map<string, (pair: Pair) => Promise<void>>([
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
