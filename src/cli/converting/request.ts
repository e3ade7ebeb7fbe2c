// What a plan is made from.
import type { CheckFirewallRequest } from "../../api/generated/weft/v1/CheckFirewallRequest.ts";
import type { CheckFirewallResponse__Output } from "../../api/generated/weft/v1/CheckFirewallResponse.ts";
import type { CheckPortsRequest } from "../../api/generated/weft/v1/CheckPortsRequest.ts";
import type { ClosingPorts__Output } from "../../api/generated/weft/v1/ClosingPorts.ts";
import type { PreviewDataRequest } from "../../api/generated/weft/v1/PreviewDataRequest.ts";
import type { PreviewDataResponse__Output } from "../../api/generated/weft/v1/PreviewDataResponse.ts";
import type { PreviewShareResponse__Output } from "../../api/generated/weft/v1/PreviewShareResponse.ts";
import type { Docker } from "../compose/docker.ts";
import type { Project } from "../compose/project.ts";
import type { Environment } from "../docker-programs.ts";
import type { DaemonFacts } from "./daemon.ts";
import type { Ask } from "./questions.ts";
import type { NetworkChange } from "./scope.ts";
import type { Wish } from "./wish.ts";

export interface Request {
  readonly docker: Docker;
  readonly project: Project;
  readonly wish: Wish;
  readonly facts: DaemonFacts;
  readonly env: Environment;
  /** Null: the plan must do without answers. */
  readonly ask: Ask | null;
  /** Says why the network can't have `weft.ports.masquerade`. Null: it can. */
  masqueradeObstacle(network: NetworkChange): Promise<string | null>;
  /** Asks the daemon which firewall rules depend on what a network loses. */
  checkFirewall(request: CheckFirewallRequest): Promise<CheckFirewallResponse__Output>;
  /** Asks the daemon which published ports the firewall would close to other machines. */
  checkPorts(request: CheckPortsRequest): Promise<ClosingPorts__Output[]>;
  /** Asks the daemon what starting these services would do. */
  previewData(request: PreviewDataRequest): Promise<PreviewDataResponse__Output>;
  /** Asks the daemon what sharing the project would do. */
  previewShare(): Promise<PreviewShareResponse__Output>;
}
