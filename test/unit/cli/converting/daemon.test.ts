// Which of the daemon's warnings a conversion reports at its end.
import { expect, it } from "vitest";
import { newProblems, problems } from "../../../../src/cli/converting/daemon.ts";
import type { Job } from "../../../../src/cli/converting/recreate.ts";
import type { CliSession } from "../../../../src/cli/session.ts";

const JOB = {
  compose: { invocation: { name: "shop" } },
  plan: { containers: [{ name: "shop-web-1" }], networks: [{ name: "shop_default" }] },
} as unknown as Job;

/** A session whose daemon has these warnings, each as "CODE SUBJECT". */
function sessionWith(...warnings: readonly string[]): CliSession {
  const diagnostics = warnings.map((message) => {
    const [code, subject] = message.split(" ");
    return { code, subject, message, severity: "warning" };
  });
  return { client: { call: () => Promise.resolve({ diagnostics }) } } as unknown as CliSession;
}

it("reports new warnings about the project, and none about another one", async () => {
  const own = ["domain-protocol shop/web", "sleep-prevented shop-web-1"];
  expect(await newProblems(sessionWith(...own, "domain-protocol wiki/web"), [], JOB)).toEqual(own);
});

it("reports a new warning about the firewall, which names no project, but not an old one", async () => {
  const old = "firewall-blocks-cluster ufw";
  const fresh = "firewall-blocks-port ufw";
  expect(await newProblems(sessionWith(old, fresh), await problems(sessionWith(old)), JOB)).toEqual([fresh]);
});
