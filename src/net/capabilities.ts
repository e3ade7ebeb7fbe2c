// Capabilities, as the users of container engines write them.

/** Reports whether a container has NET_ADMIN if this word is among its added capabilities. */
export const givesNetAdmin = (capability: string): boolean => /^(CAP_)?(NET_ADMIN|ALL)$/i.test(capability);

/** The settings of a container that decide what it can do to the host. */
export interface Rights {
  readonly isPrivileged: boolean;
  /** The added ones. */
  readonly capabilities: readonly string[];
  readonly pidMode: string;
  /** The host's paths that it mounts. */
  readonly mounted: readonly string[];
}

/** Returns what makes a container root on the host, in the words of Compose files. Empty: nothing does. */
export function hostAccessOf({ isPrivileged, capabilities, pidMode, mounted }: Rights): string {
  if (isPrivileged) return "privileged";
  if (capabilities.some((one) => /^(CAP_)?(SYS_ADMIN|ALL)$/i.test(one))) return "SYS_ADMIN";
  if (pidMode === "host" && capabilities.some(givesNetAdmin)) return "NET_ADMIN with pid: host";
  return mounted.some((path) => /^(\/var)?\/run\/docker\.sock$/.test(path)) ? "Docker's socket" : "";
}
