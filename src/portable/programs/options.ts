// Turns the options of createProgram() into the request for its sandbox.
import type { CreateSandboxRequest } from "../../api/generated/library.ts";
import { invalidArgument } from "../../base/errors.ts";
import { PROGRAM_LABEL } from "../../records/roles.ts";
import { shown } from "../../tcp/shown.ts";
import type { ProgramOptions } from "../library/program.ts";

const OPTIONS = ["name", "network", "attachments", "labels", "egress", "ingress", "service", "serviceWeight", "publish"];
const FORM = 'write createProgram({ name: "app", network: "lab" })';

/** Throws INVALID_ARGUMENT. The API checks the other values. */
export function sandboxRequest(options: ProgramOptions): CreateSandboxRequest {
  if (typeof options !== "object" || options === null) throw invalidArgument(`invalid options ${shown(options)}: ${FORM}`);
  const unknown = Object.keys(options).find((key) => !OPTIONS.includes(key));
  if (unknown !== undefined) throw invalidArgument(`unknown option ${unknown}: a program has ${OPTIONS.join(", ")}`);
  const { network, ...request } = options;
  for (const key of ["egress", "ingress"] as const) {
    if (typeof request[key] === "string") throw invalidArgument(`invalid ${key} "${request[key]}": write a list, such as ["db:5432"]`);
  }
  if (network !== undefined && (typeof network !== "string" || network === ""))
    throw invalidArgument(`invalid network ${shown(network)}: ${FORM}, or list several in attachments`);
  if (network !== undefined && request.attachments !== undefined)
    throw invalidArgument("a program has both network and attachments: list all its networks in attachments");
  return {
    ...request,
    attachments: network === undefined ? request.attachments : [{ network }],
    labels: { ...request.labels, [PROGRAM_LABEL]: "" },
    machine: {},
  };
}
