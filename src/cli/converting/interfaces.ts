// A recreated network's interface gets another name, so firewall rules for the old one stop matching. A rule that denies would then let
// traffic through unnoticed, and one that allows would cut the project off.
import { someOf } from "../../base/text.ts";
import { type Config, networksIn } from "../compose/config.ts";
import { refusal } from "./refusal.ts";
import type { Request } from "./request.ts";
import { type Scope, spans } from "./scope.ts";

const NAME_OPTION = "com.docker.network.bridge.name";

/** Throws if the host's firewall names an interface that the files don't keep. A user who has changed the name there knows about it. */
export async function requireKeptInterfaces(request: Request, config: Config, { networks }: Scope): Promise<void> {
  for (const { id, key, name, to, isKept } of networks) {
    const isNamed = Boolean(networksIn(config).get(key)?.driver_opts?.[NAME_OPTION]);
    if (id === "" || isKept || (isNamed && !spans(to))) continue;
    const answer = await request.checkInterface(name);
    if (answer === null || answer.chains.length === 0) continue;
    const { interfaceName, chains } = answer;
    const why = `the network ${name} would lose its interface ${interfaceName}, for which this host's firewall has rules in ${someOf(chains)}`;
    const advice = spans(to)
      ? [
          "A network of the cluster can't keep that name. Remove those rules, and run this command again.",
          `Then add them again for the network's new subnet, which \`docker network inspect ${name}\` shows.`,
        ]
      : [
          `To keep that name, add this line to the network ${key} in the project's file, and run this command again:`,
          `  driver_opts: { ${NAME_OPTION}: ${interfaceName} }`,
        ];
    throw refusal(request.project, [why], advice);
  }
}
