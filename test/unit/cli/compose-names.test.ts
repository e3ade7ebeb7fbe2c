// Commands with Compose's names, on a host with two projects that have the same services.
import { afterAll, beforeAll, expect, it } from "vitest";
import type { NetworkRecord } from "../../../src/records/records.ts";
import { cli } from "../../support/cli.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";
import { type Container, projectNetwork, projectService, startContainer } from "../../support/fakes/compose-containers.ts";

let api: ServedApi;
let shop: NetworkRecord;
let db: Container;

/** Returns the output, with errors and warnings. */
async function weft(line: string): Promise<string> {
  const { stdout, stderr } = await cli(line.split(" "), { socketPath: api.socketPath });
  return (stdout + stderr).trim();
}

beforeAll(async () => {
  api = await serveApi();
  shop = await projectNetwork(api, "shop");
  const blog = await projectNetwork(api, "blog");
  db = await startContainer(api, "shop/db", shop.id);
  for (const service of ["shop/web", "shop/cache"]) await startContainer(api, service, shop.id);
  for (const service of ["blog/web", "blog/db"]) await startContainer(api, service, blog.id);
  await projectService(api, "shop/cache", shop.id);
  await api.controller.networks.create({ name: "shared" });
  for (const service of ["one/app", "two/app", "one/api"]) await startContainer(api, service, "shared");
});
afterAll(() => api.close());

it("shows them in tables, and beside the released fields", async () => {
  for (const list of ["network ls", "ps", "service ls"]) {
    expect(await weft(list)).toContain(" shop_default ");
    expect(await weft(list)).not.toContain("docker-");
  }
  expect(await weft("service ls")).toContain(" shop/cache ");
  const format = "--format {{.Name}},{{.DisplayName}},{{.Project}}";
  expect(await weft(`network ls --filter name=shop_ ${format}`)).toBe(`${shop.name},shop_default,shop`);
  expect(await weft(`network inspect ${format} shop`)).toBe(`${shop.name},shop_default,shop`);
  expect(await weft(`service ls --filter network=shop ${format}`)).toBe("shop-cache,shop/cache,shop");
  expect(await weft("ps --filter network=blog --format {{.ComposeService}}")).toBe("blog/db\nblog/web");
});

it("inspects what a name means, and a released name of any kind first", async () => {
  const name = (reference: string): Promise<string> => weft(`inspect -f {{.Name}} ${reference}`);
  expect(await name("shop/web")).toBe("shop-web-1");
  expect(await name("shop/cache")).toBe("shop-cache");
  expect(await name("shop")).toBe(shop.name);
  expect(await name("web")).toContain("sandbox web is ambiguous: use blog-web-1 or shop-web-1");
  await weft("network create web");
  expect(await name("web")).toBe("web");
  await weft("network rm web");
});

it("puts them into errors and warnings", async () => {
  expect(await weft("policy rm --network shop none")).not.toContain("docker-");
  await expect(api.client.call("policy", "Remove", { network: "shop", names: ["x"] })).rejects.toThrow(
    "network shop_default has no policy x",
  );
  expect(await weft("policy allow -y --network shop --from web --to mail --name idle")).toContain("no sandbox on network shop_default");
  await weft("policy rm idle");
  expect(await weft("service create --network shop shop-cache")).toContain("service shop/cache already exists");
  expect(await weft("network inspect shop_defualt")).toContain("did you mean shop_default?");
});

it("stores shop/web in a policy as labels, which select the next container too", async () => {
  await weft("policy allow -y --network shop --from shop/web --to shop/db:5432");
  expect(api.controller.networks.inspect("shop").network.policies![0]!.subject).toEqual({
    labels: { "com.docker.compose.project": "shop", "com.docker.compose.service": "db" },
  });
  expect(await weft("policy ls")).toMatch(/^shop_default +shop-web-to-shop-db-5432 +shop\/db +shop\/web at 5432 .* shop-db-1$/m);
  await api.controller.containers.end(db.id);
  db = await startContainer(api, "shop/db", shop.id, { number: 2 });
  expect(await weft("policy explain shop/web db:5432")).toContain("shop-db-2 accepts shop/web");
  expect(await weft("policy explain cache shop/db:5432")).toMatch(/^refused on network shop_default/);
  expect(await weft("policy explain web db:5432")).toContain("web is ambiguous: use blog/web or shop/web");
});

it("refuses a policy with a name that two projects have on its network", async () => {
  expect(await weft("policy allow -y --network shared --from app --to api")).toContain("app is ambiguous: use one/app or two/app");
  expect(api.controller.networks.inspect("shared").network.policies).toBeUndefined();
});

it("opens an allowlist only to the project's containers", async () => {
  await weft("sandbox create --network shared --ingress one/app:80 --egress two/app:81 box");
  const { endpoint } = api.controller.sandboxes.inspect("box").endpoints[0]!;
  const later = await startContainer(api, "one/app", "shared", { number: 2 });
  const addressOf = (name: string): string => api.controller.sandboxes.inspect(name).endpoints[0]!.endpoint.ipv4!.replace(/\d+$/, "32");
  const opened = (port: number): string[] =>
    api.datapath.all("rules").flatMap((rule) => (rule.port === endpoint.id && rule.first === port ? rule.prefix : []));
  expect(opened(80).sort()).toEqual([addressOf("one-app-1"), `${later.address}/32`].sort());
  expect(opened(81)).toEqual([addressOf("two-app-1")]);
});

it("finds the destination of a trace in the sender's project", () => {
  const { names, sandboxes, networks } = api.controller;
  const from = (client: string, network: string, name: string): string | null =>
    names.composeAddress(sandboxes.inspect(client).sandbox, [networks.inspect(network).network.id], name);
  expect(from("shop/web", "shop", "db")).toBe(db.address);
  expect(() => from("one/api", "shared", "app")).toThrow("app is ambiguous: use one-app-1 or one-app-2");
  expect(() => from("box", "shared", "app")).toThrow("app is ambiguous: use one/app or two/app");
});

it("filters events", async () => {
  const events = (filter: string): Promise<string> =>
    weft(`events --since 0 --until 0s --filter ${filter} --format {{.Actor.Attributes.displayName}}`);
  expect(new Set((await events("network=blog")).split("\n"))).toEqual(new Set(["blog_default"]));
  expect(new Set((await events("container=cache")).split("\n"))).toEqual(new Set(["shop/cache"]));
  expect(await events("container=web")).toContain("web is ambiguous: use blog/web or shop/web");
});

it("doesn't let the label weft.service join another project's service by its short name", async () => {
  const { id } = await startContainer(api, "blog/store", shop.id);
  expect(await api.controller.containers.enlist(id, "cache")).toBe(false);
  expect(await api.controller.containers.enlist(id, "shop/cache")).toBe(true);
});

it("doesn't let a repeated removal pass to a project's object, and names the form that removes that", async () => {
  const network = await projectNetwork(api, "adm");
  await projectService(api, "adm/admin", network.id);
  await weft("service create --network shared admin");
  expect(await weft("service rm admin")).toBe("admin");
  expect(await weft("service rm admin")).toContain("service admin not found; if you mean adm/admin, give that full name");
  expect(await weft("service update --label-add tier=back admin")).toBe("adm-admin");
  expect(await weft("rm admin")).toContain("`weft service rm adm/admin` removes it");
  expect(await weft("service rm adm/admin")).toBe("adm-admin");

  await weft("network create adm");
  expect(await weft("network rm adm")).toBe("adm");
  expect(await weft("network rm adm")).toContain("network adm not found; if you mean adm_default, give that full name");
  expect(await weft("network rm -f adm")).toBe("");
  expect(await weft("network rm adm_default")).toBe("adm_default");
});

it.each(["rm", "stop"])("takes no short name of a container for `weft %s`", async (command) => {
  expect(await weft(`${command} api`)).toContain("sandbox api not found; if you mean one-api-1, give that full name");
  expect(await weft(`${command} web`)).toContain("if you mean blog-web-1 or shop-web-1");
  expect(await weft(`${command} one/api`)).toContain("sandbox one-api-1 is a docker container");
});
