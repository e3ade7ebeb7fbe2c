// What the users of a story know about one host: what its files say, and what they have done there.
//
// Each host has one volume for `db`, so its facts identify the data. A reinstalled host gets new facts, and with them a new volume.
import type { Sight } from "./sights.ts";

export const MANAGER = "a";
export const LAPTOP = "l";

/** The id in the production's files, and that of a stranger. */
export const ID = "one";
export const OTHER_ID = "two";

export class HostFacts {
  readonly name: string;
  /** In the words of data-stories.ts. The first is `db`. */
  file: readonly string[];
  /** Whether that is the file of a staging copy or a namesake. */
  isStranger = false;
  /** In its files, and in those with which it has last started. */
  id: string | undefined;
  startedId: string | undefined;
  isJoined = false;
  isAlive = true;
  isCut = false;
  isDrained = false;
  /** Whether Docker hasn't answered its daemon yet. */
  isSilent = false;
  /** Starting the project first, and owning its data, count as `share`. */
  choice: "share" | "separate" | undefined;
  /** The first host of the project for which `share` was meant. Undefined: there was none yet. */
  sharesWith: HostFacts | undefined;
  /** Whether it was on the cluster's network at `separate`, and still is. */
  isLeaving = false;
  /** Whether it then had the project's data, or had started a project without any. */
  keepsVisitors = false;
  /** The site that it ran before it joined. */
  brought: string | undefined;
  /** The indexes in `Project.owners` of the oldest owner that it may still believe in, and of the newest that it can bear witness to. */
  believes = 0;
  remembers = -1;
  /** The last one. For a host that is down, it says what Docker will have. */
  sight: Sight | undefined;

  constructor(name: string, file: readonly string[]) {
    this.name = name;
    this.file = file;
  }

  has(service: string): boolean {
    return this.sight?.containers.has(service) ?? false;
  }

  get isUp(): boolean {
    return (this.sight?.containers.size ?? 0) > 0;
  }

  get network(): Sight["network"] {
    return this.sight?.network ?? "none";
  }

  get spans(): boolean {
    return this.network === "cluster";
  }

  get asksForCopies(): boolean {
    return this.sight?.containers.get("db")?.labels["weft.copies"] === "true";
  }

  /** The step that starts its whole file. */
  get up(): string {
    return `${this.name} up ${this.file.join(" ")}`;
  }
}
