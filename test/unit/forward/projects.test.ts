import { expect, it } from "vitest";
import { listSites, withNetworkName } from "../../../src/forward/laptop/sites.ts";
import { refuseAmbiguous, withoutProject } from "../../../src/forward/projects.ts";
import { nameOf } from "../../support/remote/forward-rig.ts";

it("takes PROJECT/SERVICE on the project's own networks", () => {
  expect(withoutProject("15432:shop/db:5432", ["shop"])).toBe("15432:db:5432");
  expect(withoutProject("shop/db", ["shop_default"])).toBe("db");
  for (const word of ["db:53/udp", "db/udp", "10.0.0.0/8"]) expect(withoutProject(word, ["shop"])).toBe(word);
  expect(() => withoutProject("shop/db:5432", ["shop", "proxy"])).toThrow("use the name of its container, such as shop-db-1");
});

it("lists and accepts a service's short name only if one project has it", () => {
  const names = [
    nameOf("shop-api", [80], { isService: true, aliases: ["api"], composeService: "shop/api" }),
    ...["shop", "blog"].map((project) => nameOf(`${project}-web-1`, [80], { aliases: ["web"], composeService: `${project}/web` })),
  ];
  expect(listSites(names, "all", 9480, []).map(({ name }) => name)).toEqual(["api", "blog-web-1", "shop-web-1"]);
  expect(() => refuseAmbiguous(names, "web")).toThrow("web is ambiguous: use blog-web-1 or shop-web-1");
  expect(() => refuseAmbiguous([nameOf("web", [80], { isService: true }), ...names], "web")).not.toThrow();
});

it("reads the network's name in a URL", () => {
  expect(["web.shop-default", "web"].map((name) => withNetworkName(name, "shop_default"))).toEqual(["web.shop_default", "web"]);
});
