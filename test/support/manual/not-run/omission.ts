// What no test runs of a page, and why. Each command is listed in full, so that a new or changed one is run until somebody lists it, and
// one that is on its page no longer has to go.

export interface Omission {
  /** What pages.ts leaves out. The commands have no comments. */
  readonly notRun?: readonly { readonly reason: string; readonly commands: readonly string[] }[];
  /** The page has neither a command nor a Compose file. */
  readonly hasNoExample?: true;
  /** It has no commands, or only those of `notRun`. */
  readonly hasNoCommands?: true;
  /** Why its first example can't run on a stock machine, and which test runs it instead. */
  readonly cannotRun?: string;
}

/** By the page's path. */
export type Omissions = Readonly<Record<string, Omission>>;
