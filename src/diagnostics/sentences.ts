// The only code that reads Weft's own sentences. Docker stores only the text of a plugin's refusal, as the reason why a container didn't
// start, so there is nothing else to read.

// How refusals begin that Docker may have stored, also from an earlier version. So these words never change.
export const NO_MANAGER = "no manager of the cluster can be reached";
export const INTERRUPTED = "Weft's daemon stopped while it was answering Docker";
export const STILL_STARTING = "Weft has been starting for";
export const WRONG_ADDRESS = "Weft mistook this container for";
const NO_ADDRESS = new RegExp(
  `(host \\S+ accepts no new endpoints on the cluster's networks|[Nn]o available (IPv[46] )?address|${WRONG_ADDRESS}).*`,
  "s",
);

/** Reports whether a container's stored error says that no manager answered. */
export const lackedManager = (error: string): boolean => error.includes(NO_MANAGER);

/** Reports whether it says that Weft was between two daemons. */
export const lackedDaemon = (error: string): boolean => error.includes(INTERRUPTED) || error.includes(STILL_STARTING);

/** Returns the part of it that says why Weft had no address for the container. Null: it failed for another reason. */
export const refusalIn = (error: string): string | null => NO_ADDRESS.exec(error)?.[0] ?? null;

/** Returns what a plugin has said, if Docker passes that on in this error of a container. */
export const pluginErrorIn = (error: string): string | undefined => /\bremote: (.+)/s.exec(error)?.[1];
