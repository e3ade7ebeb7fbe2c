// All of Kubernetes' own cases for NetworkPolicy, between nine sandboxes and in both families, on one host and on three.
import { describe } from "vitest";
import { UPSTREAM_CASES } from "../support/policies/pod-matrix.ts";
import { upstreamPolicies } from "../support/policies/upstream-policies.ts";

describe.each([1, 3])("on %i hosts", (count) => upstreamPolicies(count, UPSTREAM_CASES));
