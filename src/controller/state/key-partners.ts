// The ids of the cluster's hosts with which this one needs keys. upkeep/cluster/keys.ts keeps them up to date.
import { featureState } from "./features.ts";

export const keyPartnersOf = featureState(() => new Set<string>());
