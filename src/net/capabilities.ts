// Capabilities, as the users of container engines write them.

/** Reports whether a container has NET_ADMIN if this word is among its added capabilities. */
export const givesNetAdmin = (capability: string): boolean => /^(CAP_)?(NET_ADMIN|ALL)$/i.test(capability);
