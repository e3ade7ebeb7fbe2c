import { expect, it } from "vitest";
import { listSites } from "../../../../src/forward/laptop/sites.ts";
import { nameOf } from "../../../support/remote/forward-rig.ts";

it("lists services and containers by their short names, without members, databases and forwarded ports", () => {
  const names = [
    nameOf("app-admin-1", [8080], { aliases: ["app-admin-1", "admin", "3f2a3f2a3f2a"] }),
    nameOf("app-admin-2", [8080], { aliases: ["admin"] }),
    nameOf("mail", [1025, 8025]),
    nameOf("db", [5432]),
    nameOf("api", [9000]),
    nameOf("worker", []),
    nameOf("web-1", [5000], { memberOf: "web" }),
    nameOf("web", [5000], { isService: true }),
  ];
  const urls = (network: string): string[] => listSites(names, network, 9480, [{ name: "api", port: 9000 }]).map(({ url }) => url);
  expect(urls("shop")).toEqual(["web.shop", "admin.shop", "8025.mail.shop"].map((name) => `http://${name}.localhost:9480`));
  expect(urls("app_default")).toEqual(["web", "admin", "8025.mail"].map((name) => `http://${name}.app-default.localhost:9480`));
});
