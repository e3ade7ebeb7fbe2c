// Options for connecting to a server by its name, across the internet.
//
// Node tries a name's addresses in turn, and abandons each but the last after 250 ms. A host without IPv6 then never reaches a server that
// is further away, because the last address is one of IPv6.

/** The time also allows for one lost SYN. */
export const DISTANT_SERVER = { autoSelectFamilyAttemptTimeout: 2500 } as const;
