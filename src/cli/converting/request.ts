// What a plan is made from.
import type { Docker } from "../compose/docker.ts";
import type { Project } from "../compose/project.ts";
import type { Environment } from "../docker-programs.ts";
import type { DaemonFacts } from "./daemon.ts";
import type { Ask } from "./questions.ts";
import type { FirewallAnswer, IdAnswer } from "./record.ts";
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
  /** Asks the daemon which firewall rules name the interface of this Docker network, or these addresses. Null: it can't say. */
  checkFirewall(network: string, addresses: string[]): Promise<FirewallAnswer | null>;
  /** Asks the daemon which id the project may get. */
  checkId(): Promise<IdAnswer>;
}
