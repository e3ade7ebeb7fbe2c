// What tests prepare, for all pages.

import { CLUSTERS } from "./clusters.ts";
import { CONTAINERS } from "./containers.ts";
import { INSTALLING } from "./installing.ts";
import { REFERENCE } from "./reference.ts";
import { SERVING } from "./serving.ts";
import type { Setups } from "./setup.ts";
import { WATCHING } from "./watching.ts";

export const SETUPS: Setups = { ...INSTALLING, ...CONTAINERS, ...SERVING, ...WATCHING, ...CLUSTERS, ...REFERENCE };
