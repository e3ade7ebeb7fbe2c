// 0.7.0 answers no probes inside ESP (src/keys/paths/mtu-probes.ts). So a pair with such a host still measures its path as plain networks
// do (src/cluster/member/path-mtus.ts), but at ESP's port. Otherwise an upgrade would end the large transfers on a narrow path.
import { awaitsUpgrade, type WithFeatures } from "./hosts.ts";

/** Reports whether the probes of plain networks also set the MTU of encrypted traffic to this host. */
export const needsEspProbes = (host: WithFeatures): boolean => awaitsUpgrade(host);
