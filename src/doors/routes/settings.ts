// Everything from which a door's configuration is made (config.ts).
import type { Challenges } from "../certificates/challenges.ts";
import type { Proxies } from "./clients.ts";
import type { Handshakes } from "./handshakes.ts";
import type { Sites } from "./sites.ts";
import type { StandInRange } from "./stand-ins.ts";

export interface DoorSettings extends Pick<Sites, "sites" | "guards" | "serviceNetworks">, Handshakes {
  /** Names that have a certificate now. Others get 503 by HTTP and a TLS alert by HTTPS. */
  readonly ready: ReadonlySet<string>;
  /** For each issuer, its account's thumbprint, and the names that it asks for: these answer challenges. */
  readonly challenges: readonly Challenges[];
  /** Whether the hosts pass on its port. */
  readonly hasHttp3: boolean;
  /** The hosts' ports for HTTP and HTTPS. Absent: 80 and 443. */
  readonly ports?: readonly [http: number, https: number];
  readonly proxies: Proxies;
  /** Whether it is the cluster's door, or a host's own. */
  readonly isShared: boolean;
  readonly standIns: readonly StandInRange[];
  /** The addresses that count as local, or may visit private names: prefixes. */
  readonly near: readonly string[];
  /** The setting `door.private`. */
  readonly privateWords: readonly string[];
  /** Who may visit private names: prefixes. */
  readonly privateClients: readonly string[];
  /** Services whose private names are open to fewer than those. */
  readonly narrowed?: { readonly services: readonly string[]; readonly privateClients: readonly string[] };
  /** The settings `door.keepConnections` and `door.compression`. */
  readonly keepsConnections: boolean;
  readonly compresses: boolean;
  /** The file that gets a line for each request. Null: none does. */
  readonly accessLogPath: string | null;
}
