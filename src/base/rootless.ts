/** Whether this process runs in the namespaces of a daemon without root, which bin/rootless creates. */
export const IS_ROOTLESS = process.env.WEFT_ROOTLESS !== undefined;
