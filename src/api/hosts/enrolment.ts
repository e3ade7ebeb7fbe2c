// EnrolmentService: what a host may ask before it is a member. Its token shows that it may.

import { unavailable } from "../../base/errors.ts";
import type { Manager } from "../../cluster/manager/manager.ts";
import { usesPlainVxlan } from "../../cluster/member/overlay-peers.ts";
import type { Handlers } from "../calls.ts";
import { joinRequestOf, reachedAtOf } from "./messages.ts";
import { answerProbe } from "./overlay-probe.ts";
import type { PeerOptions } from "./peer.ts";
import { addressOfPeer, sendProbe } from "./port-probe.ts";
import { answerPublicProbe } from "./public-probe.ts";
import type { BETWEEN } from "./services.ts";

type Options = Pick<PeerOptions, "addresses" | "port" | "probing" | "manager" | "answers">;

export function enrolmentHandlers(options: Options): Handlers<typeof BETWEEN.enrolment> {
  const { manager, addresses, probing, answers } = options;
  // The guard accepted the call, but the host may have been demoted in between.
  const serving = (): Manager => {
    const current = manager();
    if (current === null) throw unavailable("this host no longer serves the cluster: ask another manager");
    return current;
  };
  return {
    async Join({ secret, host }) {
      serving().checkToken(secret);
      return { admission: JSON.stringify(await serving().admit(joinRequestOf(secret, host))) };
    },
    async Knock({ secret, port, word, roaming }, { connection }) {
      serving().checkToken(secret);
      const address = addressOfPeer(connection.getPeer());
      if (!roaming) await sendProbe(address, port, word);
      const host = answers.locating === undefined ? "" : JSON.stringify(answers.locating.self());
      const onlyEncrypted = ![...serving().replica.networks.values()].some(usesPlainVxlan);
      return {
        address,
        host,
        onlyEncrypted,
        ...(probing === undefined ? {} : { addresses: [...addresses], vxlanPort: probing.vxlanPort }),
      };
    },
    async Hail({ secret, word, vxlanPort, publicProbe, reached }, { connection }) {
      serving().checkToken(secret);
      const address = addressOfPeer(connection.getPeer());
      if (publicProbe === null) return await answerProbe(probing, addresses, { address, vxlanPort }, word);
      const heard = await answerPublicProbe(options, address, word, publicProbe);
      if (reached !== "") await answers.locating?.reachedAt(reachedAtOf(reached));
      return heard;
    },
  };
}
