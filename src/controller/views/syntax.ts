// Tells in which syntax the user of an object would change it, so that remedies can be pasted.

import type { Syntax } from "../../base/phrase.ts";
import type { Diagnostic } from "../../diagnostics/diagnostic.ts";
import { isMadeByLabels } from "../../projects/labels.ts";
import { parseComposeReference } from "../../records/compose-references.ts";
import { composeNamesOf } from "../../records/projects.ts";
import type { NetworkRecord, SandboxRecord } from "../../records/records.ts";
import { isMadeForDocker } from "../../records/roles.ts";
import type { ViewContext } from "../state/context.ts";
import { composeNetworks, networkCalled } from "./compose-names.ts";

type Records = Pick<ViewContext, "state" | "features">;

/** podman's flags are Docker's. */
const ofSandbox = (sandbox: SandboxRecord): Syntax =>
  sandbox.engine === undefined ? "weft" : composeNamesOf(sandbox) !== null ? "compose" : sandbox.engine === "cni" ? "cni" : "docker";

/** Outside of Compose, a network is a project of its own name. A network of a CNI list is only recognised by its containers. */
function ofNetwork({ state }: Records, network: NetworkRecord): Syntax {
  if (network.project !== network.composeName) return "compose";
  if (isMadeForDocker(network)) return "docker";
  const users = state.endpointsOfNetwork(network.id).flatMap(({ sandboxId }) => state.sandboxes.get(sandboxId ?? "") ?? []);
  return network.role === "user" && users.length > 0 && users.every((one) => ofSandbox(one) === "cni") ? "cni" : "weft";
}

/** A network or container that Weft doesn't have is Docker's. */
export function syntaxOf(context: Records, { kind, name }: Diagnostic["subject"]): Syntax {
  if (kind === "project" || (kind === "service" && parseComposeReference(name) !== null)) return "compose";
  if (kind === "service") {
    const service = context.state.serviceByName(name);
    return service === undefined || !isMadeByLabels(service) ? "weft" : service.composeName === undefined ? "docker" : "compose";
  }
  if (name === "" || (kind !== "network" && kind !== "sandbox")) return "weft";
  if (kind === "sandbox") {
    const sandbox = context.state.sandboxByName(name);
    return sandbox === undefined ? "docker" : ofSandbox(sandbox);
  }
  const network = networkCalled(context, name) ?? composeNetworks(context, name)[0];
  return network === undefined ? "docker" : ofNetwork(context, network);
}
