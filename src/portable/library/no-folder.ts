// What a host refuses if it has no folder for Unix sockets, as on a read-only file system. Programs need none.
import type { AllHandlers } from "../../api/server.ts";
import { unavailable, type WeftError } from "../../base/errors.ts";
import { PROGRAM_LABEL } from "../../records/roles.ts";

const REMEDY = "set TMPDIR to a writable folder, or give startHost() a stateDir";

/** Returns the error for a use of `host.socket`. */
export const noSocket = (why: string): WeftError => unavailable(`the host has no socket for its API, because ${why}: ${REMEDY}`);

/** Returns handlers that create no virtual machines. */
export function refusingMachines(handlers: AllHandlers, why: string): AllHandlers {
  const Create: AllHandlers["sandbox"]["Create"] = (request, context) => {
    if (request.machine === null || PROGRAM_LABEL in request.labels) return handlers.sandbox.Create(request, context);
    throw unavailable(`a virtual machine needs a socket, but ${why}: ${REMEDY}`);
  };
  return { ...handlers, sandbox: { ...handlers.sandbox, Create } };
}
