// Finds out whether visitors come to this host at all. Every host of a cluster accepts them on the front door's ports, but the DNS records
// often name only one. On the others, a firewall may close these ports.
import { isPrivateName } from "../../net/domain.ts";
import type { DoorHostView } from "./hosts.ts";

const ANSWER_KEPT_MS = 60_000;

type LookUp = (name: string) => Promise<readonly string[]>;

/** Reports whether each name is known to lead only to other hosts of the cluster. A proxy or CDN might forward to this one. */
export async function leadElsewhere(names: readonly string[], hosts: readonly DoorHostView[], lookUp: LookUp): Promise<boolean> {
  if (names.length === 0 || names.some((name) => isPrivateName(name) || name.startsWith("*"))) return false;
  const isOfOthers = (address: string): boolean => {
    const owners = hosts.filter((host) => host.addresses.includes(address) || host.public?.address === address);
    return owners.length > 0 && !owners.some(({ isSelf }) => isSelf);
  };
  const answers = await Promise.all(names.map((name) => lookUp(name).catch(() => [])));
  return answers.every((addresses) => addresses.length > 0 && addresses.every(isOfOthers));
}

/** Returns `leadElsewhere` with a memory, because each reading of the warnings asks. */
export function unvisitedBy(lookUp: LookUp): (names: readonly string[], hosts: readonly DoorHostView[]) => Promise<boolean> {
  let last = { key: "", untilMs: 0, answer: Promise.resolve(false) };
  return (names, hosts) => {
    if (last.key !== names.join() || performance.now() > last.untilMs)
      last = { key: names.join(), untilMs: performance.now() + ANSWER_KEPT_MS, answer: leadElsewhere(names, hosts, lookUp) };
    return last.answer;
  };
}
