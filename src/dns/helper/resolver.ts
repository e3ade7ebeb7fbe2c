// What the DNS helper needs to know about one resolver of a sandbox.
import type { LoopbackService } from "../../ports/native.ts";
import type { Query } from "../message.ts";
import type { Answering } from "../server.ts";
import type { Outlook } from "./snapshot.ts";

export interface HelpedResolver {
  readonly namespacePath: string;
  readonly sockets: LoopbackService;
  readonly answering: Answering;
  /** For how long the helper may repeat the answer unless records change. `isPrompt`: the answer didn't have to wait for anything. */
  lifetimeS(query: Query, isPrompt: boolean): number;
  /** Reports whether the sandbox has an allowlist. */
  isLimited(): boolean;
  /** Null: the sandbox is being removed. */
  outlook(): Outlook | null;
  /** Asks the container's engine, if the outlook depends on that. Never rejects. Null: there is nothing to wait for. */
  learn(): Promise<void> | null;
}
