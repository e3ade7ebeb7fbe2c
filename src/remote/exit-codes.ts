// The exit codes of a command that runs over ssh. The forwarder imports this file, and runs where it can't read Weft's other files.

/** The host's Weft has refused this user, and its message says why. EX_NOPERM of sysexits.h. */
export const EXIT_REFUSED = 77;
/** ssh's own failures. All other codes are those of the command. */
export const EXIT_SSH = 255;
export const EXIT_NOT_FOUND = 127;
