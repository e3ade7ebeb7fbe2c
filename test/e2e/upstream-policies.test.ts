// Some of Kubernetes' own cases for NetworkPolicy, on one host. test/nightly/upstream-policies.test.ts has all.
import { UPSTREAM_CASES } from "../support/policies/pod-matrix.ts";
import { upstreamPolicies } from "../support/policies/upstream-policies.ts";

const SOME = [
  "should allow egress access on one named port",
  "should enforce policy based on PodSelector or NamespaceSelector",
  "should enforce except clause while egress access to server in CIDR block",
  "should enforce policy based on Ports using SCTP",
];

upstreamPolicies(
  1,
  UPSTREAM_CASES.filter(({ name }) => SOME.includes(name)),
);
