// What a path or name gets from other services' sites. The oracle is the same label on a single service.
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { RESTRICTIONS } from "../../../src/net/access.ts";
import { domainsOver, domainText, isSamePlace, parseDomains, restrictedBy } from "../../../src/net/domain.ts";
import { byPrecedence } from "../../../src/records/domains.ts";
import { effectiveAccess, sitesAround, withInherited } from "../../../src/records/inheritance.ts";
import type { ServiceRecord } from "../../../src/records/records.ts";

const hashOf = (letter: string): string => `$2b$04$${letter.repeat(53)}`;
const [ANN, BOB] = [`password=ann:${hashOf("a")}`, `password=bob:${hashOf("b")}`];
const LOGIN = "auth=http://login:4180/";

/** `id`: "shop/web", or a name without a project. In `label`, "s" stands for s.example.com. */
function serviceOf(id: string, label: string, more: Partial<ServiceRecord> = {}): ServiceRecord {
  const [name, project] = id.split("/").reverse();
  const login = { service: "login", port: 4180, path: "/" };
  const domains = parseDomains(label.replace(/(?<=^| )[s*]/g, "$&.example.com")).map((one) => (one.auth ? { ...one, login } : one));
  const plain = { createdAt: "", cluster: false, labels: {}, affinity: false, prefersNear: false, aliases: [], health: null };
  return { ...plain, mode: "vip", drainMs: 0, ports: [], id, name: name!, domains, ...(project && { project }), ...more };
}

/** For each domain of the last service: "s/api lan user", or "s/api closed". */
function verdicts(...services: readonly ServiceRecord[]): string[] {
  const guarded = withInherited(services.at(-1)!, sitesAround(services));
  return guarded.domains!.map((domain) => {
    const { from = [], needsUser, isClosed } = effectiveAccess(guarded, domain);
    const words = isClosed ? ["closed"] : [...from, ...(needsUser ? ["user"] : [])];
    return [domainText(domain).replace(".example.com", ""), ...words].join(" ");
  });
}

it("gives each service of a project what its domain would have on a single service", async () => {
  const PLACES = ["s", "s/a", "s/a/b", "s/a/b/c", "s/ab", "*", "*/a", "*/a/b"];
  const options = fc.array(fc.subarray(["from=lan", "from=192.0.2.1", ANN, LOGIN, "public"], { maxLength: 2 }), {
    minLength: PLACES.length,
  });
  const compare = (chosen: string[], given: string[][]): void => {
    const labels = chosen.map((place, at) => [place, ...given[at]!].join());
    const services = labels.map((label, at) => serviceOf(`shop/s${at}`, label));
    const whole = serviceOf("shop/all", labels.join(" ")).domains!;
    for (const place of serviceOf("shop/probes", PLACES.join(" ")).domains!) {
      const [site] = domainsOver(whole, place).sort(byPrecedence);
      if (site === undefined) continue;
      const { domains = [] } = withInherited(services[whole.indexOf(site)]!, sitesAround(services));
      for (const kind of RESTRICTIONS) {
        const [expected, got] = [whole, domains].map((some) => restrictedBy(some, place, kind)?.[kind]);
        // A wildcard's public path doesn't open a part of a name of its own.
        if (expected !== undefined || isSamePlace(site, place)) expect(got).toEqual(expected);
      }
    }
  };
  await fc.assert(fc.property(fc.shuffledSubarray(PLACES, { minLength: 2 }), options, compare), { numRuns: 500 });
});

it.each([
  [`s,${ANN}`, "s/api", ["s/api user"], ["s/api closed"]],
  [`s,${ANN}`, "s/api,from=lan", ["s/api lan user"], ["s/api lan"]],
  [`s,${ANN}`, "s/api,public s/api/v1", ["s/api", "s/api/v1"], ["s/api", "s/api/v1"]],
  [`s,${ANN} s/hooks,public`, "s/hooks/git", ["s/hooks/git"], ["s/hooks/git"]],
  [`s,${ANN}`, "s/old,redirect=/new", ["s/old"], ["s/old"]],
  ["s s/admin,from=lan", "s/api s/admin/api", ["s/api", "s/admin/api lan"], ["s/api", "s/admin/api closed"]],
  ["s/admin,from=lan", `s,${ANN} s/admin/api`, ["s user", "s/admin/api lan user"], ["s user", "s/admin/api closed"]],
  ["s/a,public", `s,${ANN} s/a/b`, ["s user", "s/a/b user"], ["s user", "s/a/b user"]],
  ["*,from=lan", "s", ["s lan"], ["s closed"]],
  ["* */admin,from=lan", "s", ["s", "s/admin lan"], ["s", "s/admin closed"]],
  ["*/admin,from=lan", "s,public", ["s"], ["s"]],
  ["*/admin,from=lan", "s s/admin,public", ["s", "s/admin"], ["s", "s/admin"]],
])("below %s, gives %s in the project %j, and in another %j", (site, label, inProject, inOther) => {
  expect(verdicts(serviceOf("shop/web", site), serviceOf("shop/api", label))).toEqual(inProject);
  expect(verdicts(serviceOf("shop/web", site), serviceOf("other/api", label))).toEqual(inOther);
  expect(verdicts(serviceOf("web", site), serviceOf("api", label))).toEqual(inOther);
});

it("lets no other project's public path open a part of a project's site", () => {
  const services = [serviceOf("shop/web", `s,${ANN}`), serviceOf("other/a", "s/a,public"), serviceOf("shop/b", "s/a/b")];
  expect(verdicts(...services)).toEqual(["s/a/b user"]);
});

it("passes on a service's password beside its domain's, also below a public path", () => {
  const web = serviceOf("shop/web", `s/a,${BOB} s/hooks,public`, { passwords: { ann: hashOf("a") } });
  const api = serviceOf("shop/api", "s/a/api s/hooks/api");
  const inherited = withInherited(api, sitesAround([web, api])).domains!.map((domain) => domain.inherited?.passwords);
  const ofService = { path: "", passwords: web.passwords };
  expect(inherited).toMatchObject([[ofService, { path: "/a", passwords: { bob: hashOf("b") } }], [ofService]]);
});

it("doesn't take a redirect of a service with a password for a protected site", () => {
  const web = serviceOf("shop/web", "s,redirect=www.example.com", { passwords: { ann: hashOf("a") } });
  expect(verdicts(web, serviceOf("other/api", "s/api"))).toEqual(["s/api"]);
});

it("takes a service's own password for its restriction", () => {
  const own = { passwords: { bob: hashOf("b") } };
  for (const id of ["shop/api", "other/api"]) {
    const api = serviceOf(id, "s/api", own);
    expect(withInherited(api, sitesAround([serviceOf("shop/web", `s,${ANN}`), api]))).toBe(api);
  }
});

describe("a site's login service", () => {
  const web = serviceOf("shop/web", `s,from=lan,${ANN},${LOGIN}`);

  it("only inherits from=, and is open from another project", () => {
    expect(verdicts(web, serviceOf("shop/login", "s/oauth2"))).toEqual(["s/oauth2 lan"]);
    expect(verdicts(web, serviceOf("auth/login", "s/oauth2"))).toEqual(["s/oauth2"]);
  });

  it("isn't a service that another site names, or that only has the name of the cluster's", () => {
    const [locked, login] = [serviceOf("shop/web", `s,${ANN}`), serviceOf("shop/login", "s/oauth2")];
    expect(verdicts(locked, serviceOf("other/web", `s/x,${LOGIN}`), login)).toEqual(["s/oauth2 user"]);
    expect(verdicts(locked, serviceOf("other/web", `*,${LOGIN}`), login)).toEqual(["s/oauth2 user"]);
    expect(verdicts({ ...web, cluster: true }, login)).toEqual(["s/oauth2 closed"]);
  });
});

describe("a host's own project beside the cluster's of the same name", () => {
  const shared = (id: string, label: string): ServiceRecord => serviceOf(id, label, { cluster: true, id: `cluster ${id}` });

  it("is another project", () => {
    expect(verdicts(shared("shop/web", `s,${ANN}`), serviceOf("shop/api", "s/api"))).toEqual(["s/api closed"]);
    expect(verdicts(serviceOf("shop/web", `s,${ANN}`), shared("shop/api", "s/api"))).toEqual(["s/api closed"]);
  });

  it("follows its own site if both have one", () => {
    const [locked, open] = [`s,${ANN}`, "s"];
    expect(verdicts(shared("shop/web", locked), serviceOf("shop/web", open), serviceOf("shop/api", "s/api"))).toEqual(["s/api"]);
    expect(verdicts(serviceOf("shop/web", open), shared("shop/web", locked), shared("shop/api", "s/api"))).toEqual(["s/api user"]);
    expect(verdicts(serviceOf("shop/web", locked), shared("shop/web", open), shared("shop/api", "s/api"))).toEqual(["s/api closed"]);
  });
});
