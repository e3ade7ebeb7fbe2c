// What no test runs, for all pages. It is apart from ../setups, whose imports make a test need stock machines and earlier releases.

import { CLUSTERS } from "./clusters.ts";
import { CONTAINERS } from "./containers.ts";
import { INSTALLING } from "./installing.ts";
import type { Omissions } from "./omission.ts";
import { REFERENCE } from "./reference.ts";
import { SERVING } from "./serving.ts";
import { START } from "./start.ts";
import { WATCHING } from "./watching.ts";

export const OMISSIONS: Omissions = { ...START, ...INSTALLING, ...CONTAINERS, ...SERVING, ...WATCHING, ...CLUSTERS, ...REFERENCE };
