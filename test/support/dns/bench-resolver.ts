// The real resolver on a controller with fakes. The host's server answers every name, and its search domain is lan.
import { systemClock } from "../../../src/base/clock.ts";
import { addressesIn } from "../../../src/dns/allowlists.ts";
import { TYPE } from "../../../src/dns/message.ts";
import type { HostConf } from "../../../src/dns/resolv-conf.ts";
import { Resolvers } from "../../../src/dns/resolvers.ts";
import { answerTo } from "../../../src/dns/where-to.ts";
import type { Bench } from "../fakes/controller.ts";
import { answerEverything } from "./outside-server.ts";

export interface Lookup {
  /** Of both families. Null: SERVFAIL. */
  readonly addresses: readonly string[] | null;
  /** The names that the server outside was asked for. */
  readonly asked: readonly string[];
}

/** `meanwhile`: runs before that server answers. */
export async function lookUp(
  { controller, names }: Pick<Bench, "controller" | "names">,
  sandbox: string,
  name: string,
  meanwhile?: () => Promise<unknown>,
): Promise<Lookup> {
  const asked: string[] = [];
  names.searchOf = () => ["lan"];
  const resolver = new Resolvers({
    async exchange(_, query) {
      await meanwhile?.();
      return answerEverything(query, asked);
    },
    clock: systemClock,
    warn: undefined,
    hostConf: {
      current: { servers: ["192.0.2.53"], search: ["lan"], options: [] },
      serversFor: () => ({ addresses: ["192.0.2.53"] }),
    } as unknown as HostConf,
    hostAddresses: () => [],
    records: () => controller.nameRecords,
    limits: (id) => controller.allowlists.lookup(id),
    engineView: () => undefined,
  }).of(controller.sandboxes.inspect(sandbox).sandbox.id);
  const answers = await Promise.all([TYPE.A, TYPE.AAAA].map((type) => answerTo(resolver, name, type)));
  return { addresses: answers.includes(null) ? null : answers.flatMap((one) => addressesIn(one!)), asked: [...new Set(asked)] };
}

/** No such name, and no server has heard of it. */
export const NOWHERE: Lookup = { addresses: [], asked: [] };
