// 0.7.0 only has the classic handshake.

/**
 * The kinds of handshake with a host whose row says 0.7.0. This host initiates the first. It also answers the second, because the row may
 * be from before that host's upgrade.
 */
export const HANDSHAKES_WITH_PREVIOUS_RELEASE = ["classic", "hybrid"] as const;
