// Which policies close a container with labels of doubtful origin (records/doubtful.ts), and what they still allow.
//
// Policies add up, so a policy that selects a sandbox closes it, but can also open what another has closed. An image mustn't gain that with
// a label. So the container gets what it would have in any case: a policy closes it if it may select it, and the policy's rules only count
// if it selects the container whenever another one does.
import type { PolicyRecord, Selector } from "../records/policies.ts";
import { conditionsOf, hasName, holds, type Station } from "./stations.ts";

/** What has to be true of the doubtful labels for the selector to select the station. Null: it doesn't, whichever of them are real. */
export function assumptions(selector: Selector, { names, label, doubtful }: Station): string[] | null {
  const assumed: string[] = [];
  const { name } = selector;
  if (name !== undefined && !hasName(names, name)) {
    if (!hasName(doubtful?.names ?? [], name)) return null;
    assumed.push("has its names");
  }
  for (const condition of conditionsOf(selector)) {
    const { key } = condition;
    const known = label(key);
    const cases = known === undefined && doubtful && Object.hasOwn(doubtful.labels, key) ? [doubtful.labels[key], null] : [known, known];
    const [ifReal, ifNot] = cases.map((value) => holds(condition, value));
    if (!ifReal && !ifNot) return null;
    if (ifReal !== ifNot) assumed.push(`${ifReal ? "has label" : "lacks label"} ${key}`);
  }
  return assumed;
}

/** The policies that close the station in this direction. Those whose rules don't count have none. */
export function closingInDoubt(policies: readonly PolicyRecord[], direction: "ingress" | "egress", station: Station): PolicyRecord[] {
  const closing = policies.flatMap((policy) => {
    const assumed = policy[direction] === undefined ? null : assumptions(policy.subject, station);
    return assumed === null ? [] : { policy, assumed };
  });
  return closing.map(({ policy, assumed }) =>
    assumed.every((one) => closing.every((other) => other.assumed.includes(one))) ? policy : { ...policy, [direction]: [] },
  );
}

/** Reports whether a policy for this selector closes the station. */
export const isSubject = (selector: Selector, station: Station): boolean => assumptions(selector, station) !== null;
