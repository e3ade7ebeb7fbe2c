// An upgrade from 0.4.0, with a project over both hosts that has a password, allowlists and a history.
// @needs release:6a45e6b1
import { expect } from "vitest";
import { INTERNET } from "../support/stock/stock-lan.ts";
import { SOON, upgradeJourney } from "../support/stock/upgrade-journey.ts";

const SITE = "wiki.example.com";
const WIKI = `services:
  web: { image: nginx, labels: { weft.domain: ${SITE}, weft.egress: "db:5432" } }
  db: { image: postgres, labels: { weft.ingress: "web:5432" } }
networks:
  default: { driver: weft, ipam: { driver: weft } }
`;

upgradeJourney("0.4.0", async (a, b) => {
  const get = async (place: string): Promise<string> => (await a.type(`docker exec wiki-web-1 wget -qO- -T 2 http://${place}`)).output;
  await a.lan.point(SITE, a.address);
  for (const machine of [a, b]) await machine.write("wiki/compose.yaml", WIKI);
  await a.must("weft observe on && cd wiki && docker compose up -d web");
  await b.must("cd wiki && docker compose up -d db");
  await expect.poll(() => a.lan.visit(`https://${SITE}/`), SOON).toBe("hello 200");
  await a.must("echo sesame | weft service update --password-add anna=@- wiki/web");
  await get("only-once.example.com");
  await expect.poll(() => a.lan.visit(`https://${SITE}/`), SOON).toMatch(/401$/);

  return async () => {
    await expect.poll(() => a.lan.visit(`https://${SITE}/`, "--user", "anna:sesame"), SOON).toBe("hello 200");
    expect(await a.lan.visit(`https://${SITE}/`)).toMatch(/401$/);
    await expect.poll(() => get("db:5432"), SOON).toBe("hello");
    expect(await get(`${INTERNET}:8000/page`)).toContain("can't connect");
    await expect.poll(() => a.must("weft connections --since 1d wiki"), SOON).toMatch(/wiki\/web +only-once.example.com.*refused/);
  };
});
