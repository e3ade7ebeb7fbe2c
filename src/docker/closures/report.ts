// Says what Weft has done to a container whose allowlists it can't apply, why, and how to make them apply.
import { type Diagnostic, diagnostic } from "../../diagnostics/diagnostic.ts";
import { whyElsewhere } from "../containers/reports.ts";
import { isRunning, type Listed, nameOf, ownerAmong } from "../mirror/answers.ts";
import type { DockerMirror } from "../mirror/mirror.ts";
import type { Closure } from "../records.ts";

const EFFECTS = { egress: "can't connect to this host or the internet", ingress: "accepts no clients from other machines or networks" };

/** `hasRules`: whether the kernel has the rules that close it. */
export function closureWarning(docker: DockerMirror, container: Listed, { action, lists }: Closure, hasRules: boolean): Diagnostic | [] {
  if (action === "close" ? !isRunning(container) : container.State === "created") return [];
  const name = nameOf(container);
  const named = lists.map(({ direction, network }) => `weft.${direction}${network === undefined ? "" : ` of network ${network}`}`);
  const why = whyElsewhere(docker, container, ownerAmong(docker.snapshot?.containers ?? [], container));
  const warn = diagnostic("allowlist-closed", name);
  if (action === "stop")
    return warn`Weft stops container ${name} whenever it starts. It can't apply ${named.join(" and ")}, because ${why}`;
  if (!hasRules)
    return diagnostic(
      "labels-without-network",
      name,
    )`container ${name} is open, and Weft couldn't close it. It can't apply ${named.join(" and ")}, because ${why}`;
  const effects = [...new Set(lists.map(({ direction }) => EFFECTS[direction]))];
  return warn`container ${name} ${effects.join(", and ")}. Weft has closed that instead of applying ${named.join(" and ")}, because ${why}`;
}
