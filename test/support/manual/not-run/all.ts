// What no test runs, for all pages. It is apart from ../setups, whose imports make a test need stock machines and earlier releases.

import { CLUSTERS } from "./clusters.ts";
import { CONTAINERS } from "./containers.ts";
import { INSTALLING } from "./installing.ts";
import type { Omissions } from "./omission.ts";
import { REFERENCE } from "./reference.ts";
import { SERVING } from "./serving.ts";
import { START } from "./start.ts";
import { WATCHING } from "./watching.ts";

const INDEX: Omissions = { "docs/README.md": { hasNoExample: true, hasNoCommands: true } };

export const OMISSIONS: Omissions = {
  ...INDEX,
  ...START,
  ...INSTALLING,
  ...CONTAINERS,
  ...SERVING,
  ...WATCHING,
  ...CLUSTERS,
  ...REFERENCE,
};
