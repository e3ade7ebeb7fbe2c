// The hosts about which nothing was known when a network or service got its subnets or ports here. `inspect` warns of them.
import type { Id } from "../../records/records.ts";
import { featureState } from "./features.ts";

/** By the id of the network or service. `hosts`: their names. */
export const unaskedHostsOf = featureState(() => new Map<Id, { readonly hosts: readonly string[]; readonly at: string }>());
