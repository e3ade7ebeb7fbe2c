// Machines on a portable host. test/e2e/machine-streams.test.ts runs the same cases on the Linux daemon.
import { describe } from "vitest";
import { host } from "../support/portable/hosts.ts";
import { machineCases } from "../support/portable/machine-cases.ts";

describe("a portable host with machines", () => machineCases(host));
