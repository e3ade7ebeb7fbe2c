// Today's daemon only takes an empty list or selector for "everybody" if the request confirms that with `all` or `allPeers`. A daemon of
// 0.7.0 ignores these fields, and would admit everybody. So the library checks them too. The command line sets them itself.
import { invalidArgument } from "../base/errors.ts";

type Optional<T> = { readonly [K in keyof T]?: T[K] | null | undefined };
type Selector = Optional<{ name: string; labels: object; expressions: readonly unknown[]; all: boolean }>;
type Peer = Optional<{ sandboxes: Selector; networks: Selector }>;
type Rules = Optional<{ rules: readonly Optional<{ peers: readonly Peer[]; allPeers: boolean }>[] }>;
type Policy = Optional<{ name: string; subject: Selector; ingress: Rules; egress: Rules }>;
type Request = Optional<{ from: readonly string[]; all: boolean; policies: readonly Policy[]; auth: string; noAuth: boolean }>;

function checkSelector(policy: Policy, field: string, { name, labels, expressions, all }: Selector): void {
  if (all || name || Object.keys(labels ?? {}).length > 0 || expressions?.length) return;
  throw invalidArgument(
    `policy ${policy.name}: the selector in ${field} is empty: specify a name or labels, or write all: true to select everything`,
  );
}

function checkPolicy(policy: Policy): void {
  checkSelector(policy, "subject", policy.subject ?? {});
  for (const { peers, allPeers } of [policy.ingress, policy.egress].flatMap((one) => one?.rules ?? [])) {
    if (!allPeers && !peers?.length)
      throw invalidArgument(
        `policy ${policy.name}: a rule has no peers: remove the rule to allow nobody, or write allPeers: true to allow everybody`,
      );
    for (const { sandboxes, networks } of peers ?? []) {
      if (sandboxes) checkSelector(policy, "sandboxes", sandboxes);
      if (networks) checkSelector(policy, "networks", networks);
    }
  }
}

/** Returns a request that means the same to both daemons. Throws INVALID_ARGUMENT. `type`: the name of its message. */
export function forPreviousDaemon(type: string, request: Request): Request {
  if (type === "ExposeNetworkRequest" && !request.all && !request.from?.length)
    throw invalidArgument("from has no clients: list them, or write all: true to admit everybody");
  if (type === "ApplyPoliciesRequest") for (const policy of request.policies ?? []) checkPolicy(policy);
  // 0.7.0 only removes a login for an empty `auth`.
  if (type === "UpdateServiceRequest" && request.noAuth) return { ...request, auth: request.auth ?? "" };
  return request;
}
