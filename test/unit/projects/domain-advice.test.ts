// The advice for a domain with the wrong port or protocol can be followed literally.
import { expect, it } from "vitest";
import { render } from "../../../src/base/phrase.ts";
import { parseDomains } from "../../../src/net/domain.ts";
import { toChangeDomain } from "../../../src/projects/domain-advice.ts";
import { madeLabel } from "../../../src/projects/labels.ts";
import type { ServiceRecord } from "../../../src/records/records.ts";

function adviceFor(text: string): string {
  const domains = parseDomains(text);
  const service = { name: "web", labels: madeLabel(domains), ports: [], health: null, domains } as unknown as ServiceRecord;
  return render(toChangeDomain({ service, domain: domains[0]!, isByLabel: true, to: { port: 8443, protocol: "https" } }), "compose");
}

it("changes all domains at that port in one step", () => {
  expect(adviceFor("a.example.com,port=8443 b.example.com,port=8443 c.example.com,port=81")).toBe(
    'use `labels: { weft.domain: "a.example.com,port=8443,https b.example.com,port=8443,https c.example.com,port=81" }`',
  );
});

it("prints no label that would replace a password's hash", () => {
  expect(adviceFor(`a.example.com,password=ann:$2b$04$${"a".repeat(53)}`)).toBe(
    "in the label weft.domain, give a.example.com port=8443 and https",
  );
});
