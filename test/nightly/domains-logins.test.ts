// The files of docs/logins.md, with Traefik's forwardauth as the oracle. One real oauth2-proxy and the same apps stand behind both proxies,
// and Chromium makes the same journey through each. Whatever differs has to be in docs/traefik.md.
// @reads docs/logins.md docs/traefik.md docs/access.md

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { type ComposeFile, LoginHosts, type Message, type ProxyName, shown, yamlOf } from "../support/logins/login-hosts.ts";
import {
  COOKIE_REFRESH,
  DEEP_LINK,
  type Journey,
  journey,
  logIn,
  type Seen,
  type StepName,
  showing,
} from "../support/logins/login-journey.ts";
import { warningsOn } from "../support/status.ts";

const page = (name: string): string => readFileSync(join(ROOT, "docs", name), "utf8");
const PROXIES: readonly ProxyName[] = ["weft", "traefik"];
const WAITING = { timeout: 90_000, interval: 500 };
const SECRETS = shown("logins.md", "oauth2-proxy", "ini").replace("RANDOM", "0123456789abcdef".repeat(2));
const LOGOUT = /https:\S+sign_out[^`]+/.exec(page("logins.md"))![0];
/** Of "sesame". */
const HASH = "$2y$05$YsFpQoLhFVOiV0k319oZzOoXP8v5aVregqkKWo3MR78FgqywTuiae";
const HELLO = "hello anna@example.com";

let world: DockerHosts;
let hosts: LoginHosts;
const journeys = {} as Record<ProxyName, Journey>;

/** The manual's projects, and two that are made of its site. */
function projects(): ComposeFile[] {
  const wiki = yamlOf("logins.md", "Protect a site");
  const web = wiki.services.web!;
  const site = (name: string, domains: string): ComposeFile => ({
    ...wiki,
    name,
    services: { web: { ...web, labels: { "weft.domain": domains } } },
  });
  const api = yamlOf<typeof web>("logins.md", "Tokens and calls from other sites").labels["weft.domain"];
  const vault = `vault.example.com,password=anna:${HASH.split("$").join("$$")},preflight`;
  return [wiki, site("shop", web.labels["weft.domain"]!.replace("wiki", "shop")), site("api", `${api} ${vault}`)];
}

/** The same sites in Traefik's words. */
async function traefikRoutes(): Promise<object> {
  const urls: Record<string, string> = { auth: `http://${await hosts.addressOf("auth")}:4180/` };
  for (const name of ["wiki", "shop", "api"]) urls[name] = `http://${await hosts.addressOf(name)}/`;
  const identity = ["User", "Groups", "Email", "Preferred-Username"].map((name) => `X-Auth-Request-${name}`);
  const forwardAuth = (authResponseHeaders: readonly string[]): object => ({
    forwardAuth: { address: urls.auth, authResponseHeaders, addAuthCookiesToResponse: ["_oauth2_proxy"] },
  });
  const router = (name: string, service: string, middleware: string): object => ({
    rule: `Host(\`${name}.example.com\`)`,
    service,
    middlewares: [middleware],
  });
  return {
    routers: {
      auth: { rule: "Host(`auth.example.com`)", service: "auth" },
      wiki: router("wiki", "wiki", "login"),
      shop: router("shop", "shop", "login"),
      api: router("api", "api", "token"),
      vault: router("vault", "api", "password"),
      preflight: { rule: "(Host(`api.example.com`) || Host(`vault.example.com`)) && Method(`OPTIONS`)", service: "api" },
    },
    middlewares: {
      login: forwardAuth(identity),
      token: forwardAuth([...identity, "Authorization", "X-Auth-Request-Access-Token"]),
      password: { basicAuth: { users: [`anna:${HASH}`], removeHeader: true, headerField: "Remote-User" } },
    },
    services: Object.fromEntries(Object.entries(urls).map(([name, url]) => [name, { loadBalancer: { servers: [{ url }] } }])),
  };
}

beforeAll(async () => {
  world = await dockerHosts(2);
  hosts = new LoginHosts(world.hosts);
  await hosts.start();
  const auth = yamlOf("logins.md", "oauth2-proxy");
  const login = auth.services.login!;
  const command = (login.command as string[]).map((flag) => flag.replace(/^--cookie-refresh=.*/, COOKIE_REFRESH));
  await hosts.up({ ...auth, services: { login: { ...login, command } } }, SECRETS);
  for (const project of projects()) await hosts.up(project);
  hosts.startTraefik(await traefikRoutes());
  await hosts.capture("auth");
}, 600_000);
afterAll(() => world?.end());

describe.each(PROXIES)("behind %s", (proxy) => {
  const seen = (step: StepName): Seen => journeys[proxy][step];

  it("takes a browser through all steps", async ({ onTestFailed }) => {
    onTestFailed(async () => console.log(await hosts.a.weft("domain", "ls"), await hosts.a.weft("status")));
    for (const name of ["auth", "wiki", "shop", "api"])
      await expect.poll(() => hosts.status(proxy, `https://${name}.example.com/`), WAITING).toBe(302);
    await expect.poll(() => hosts.status(proxy, "https://vault.example.com/", "-u", "anna:sesame"), WAITING).toBe(200);
    journeys[proxy] = await journey(hosts, proxy, LOGOUT);
    expect(Object.fromEntries(Object.entries(journeys[proxy]).map(([step, { result }]) => [step, result]))).toEqual({
      "deep link": `https://wiki.example.com${DEEP_LINK} ${HELLO}`,
      "second site": `https://shop.example.com/cart?item=7 ${HELLO}`,
      renewal: `https://wiki.example.com/later ${HELLO}`,
      redirect: `https://wiki.example.com/ ${HELLO}`,
      WebSocket: HELLO,
      "own token": HELLO,
      "call with token": HELLO,
      "call with password": "hello anna",
      "call without preflight": "refused",
      logout: "the provider's form",
      "second site after logout": "the provider's form",
    });
  }, 400_000);

  it.each<StepName>(["second site", "renewal", "redirect", "call with token"])("renews the session in the step %s", (step) => {
    expect(new Set(seen(step).grants)).toEqual(new Set(["refresh_token grant.success"]));
    expect(seen(step).hasNewSession).toBe(true);
  });

  it("renews the session when a WebSocket opens", () => {
    expect(seen("WebSocket").grants).toEqual(["refresh_token grant.success"]);
    expect(seen("WebSocket").hasNewSession).toBe(proxy === "weft");
  });

  it("keeps the app's cookie beside the renewed one", () => {
    expect(seen("second site").cookies).toEqual(["_oauth2_proxy .example.com", "theme shop.example.com", "theme wiki.example.com"]);
  });

  it("gives the login's tokens only to the app that asks for them", () => {
    const { authorization = "", "x-auth-request-access-token": access } = seen("call with token").app.at(-1)!.headers;
    const claims = JSON.parse(Buffer.from(authorization.split(".")[1] ?? "", "base64url").toString());
    expect(claims).toMatchObject({ iss: "https://id.example.net", sub: "anna" });
    expect(access).toMatch(/^[\w-]{43}$/);
    const { headers } = seen("own token").app[0]!;
    expect(headers.authorization).toBe("Bearer own");
    expect(headers).not.toHaveProperty("x-auth-request-access-token");
  });

  it("passes preflights only to the apps that ask for them", () => {
    const methods = (step: StepName): string[] => seen(step).app.map(({ line }) => line.split(" ")[0]!);
    expect(methods("call with token")).toEqual(["OPTIONS", "PUT"]);
    expect(methods("call with password")).toEqual(["OPTIONS", "PUT"]);
    expect(methods("call without preflight")).toEqual([]);
    for (const step of ["logout", "second site after logout"] as const) expect(methods(step)).toEqual([]);
  });
});

/** Replaces what is random or depends on the time. The place to which oauth2-proxy will return the visitor stays. */
const steady = (text: string): string =>
  text
    .replaceAll(/(_oauth2_proxy\w*|\bcode|code_challenge|nonce)=[^;&\s]+/g, "$1=...")
    .replaceAll(/state=[\w-]+/g, "state=...")
    .replaceAll(/Bearer ey\S+/g, "Bearer ...")
    .replaceAll(/\w{3}, \d\d \w{3} \d{4} [\d:]+ GMT/g, "DATE");
const RANDOM_HEADERS = ["sec-websocket-key", "x-auth-request-access-token"];

/** Returns a header's value, with cookies in order. */
function headerOf({ headers }: Message, name: string): string | undefined {
  const value = headers[name];
  if (value === undefined) return undefined;
  if (RANDOM_HEADERS.includes(name)) return "...";
  return steady(value)
    .split(name === "cookie" ? "; " : "\n")
    .sort()
    .join(" & ");
}

/** Returns a response as it would be without a renewal. */
function unrenewed({ line, headers }: Message): Message {
  const cookies = (headers["set-cookie"] ?? "").split("\n").filter((cookie) => !/^_oauth2_proxy=[^;]/.test(cookie));
  const caching = (headers["cache-control"] ?? "").replace("private, ", "");
  return { line, headers: { ...headers, "set-cookie": cookies.join("\n"), "cache-control": caching } };
}

/** On a busy machine, the session may be due again within a step. At the logout, only Weft's session can still be renewed. */
function messagesOf(proxy: ProxyName, step: StepName, party: "browser" | "app" | "login"): readonly Message[] {
  const messages = journeys[proxy][step][party];
  return party === "browser" ? messages.map((one, at) => (at > 0 || step === "logout" ? unrenewed(one) : one)) : messages;
}

/** Returns lines such as "renewal: app: via: 2.0 Caddy / undefined", with Weft's value first. */
function differences(step: StepName): string[] {
  const found: string[] = [];
  const compare = (what: string, weft: unknown, traefik: unknown): void => {
    if (String(weft) !== String(traefik)) found.push(`${step}: ${what}: ${weft} / ${traefik}`);
  };
  for (const key of ["result", "hasNewSession", "cookies"] as const) compare(key, journeys.weft[step][key], journeys.traefik[step][key]);
  for (const party of ["browser", "app", "login"] as const) {
    const weft = messagesOf("weft", step, party);
    const traefik = messagesOf("traefik", step, party);
    compare(`${party}: messages`, weft.length, traefik.length);
    for (const [at, ours] of weft.entries()) {
      const theirs = traefik[at] ?? ours;
      compare(party, steady(ours.line), steady(theirs.line));
      for (const name of Object.keys({ ...ours.headers, ...theirs.headers }))
        compare(`${party}: ${name}`, headerOf(ours, name), headerOf(theirs, name));
    }
  }
  return found;
}

/** By the words of docs/traefik.md. */
const LISTED: Readonly<Record<string, RegExp>> = {
  "gets the visitor's `Host`": /: login: host: \w+\.example\.com \/ [\d.]+:4180$/,
  "gets `X-Auth-Request-Redirect`": /: login: x-auth-request-redirect: https:\S+ \/ undefined$/,
  "renewed while a WebSocket opens": /^WebSocket: hasNewSession: true \/ false$/,
  "`Cache-Control: private`": /: browser: cache-control: private, no-cache \/ no-cache$/,
  "A preflight arrives without its query": /: app: OPTIONS \/items \/ OPTIONS \/items\?id=1$/,
  "`https` for WebSockets too": /^WebSocket: (app|login): x-forwarded-proto: https \/ wss$/,
  "no `X-Forwarded-Port` or `X-Forwarded-Server`": /: (app|login): x-forwarded-(port|server): undefined \/ /,
  "also in `X-Remote-User`": /^call with password: app: x-remote-user: anna \/ undefined$/,
  "`Connection: close`": /: (app|login): connection: close \/ undefined$/,
  "adds `Via`": /: via: [\d.]+ Caddy \/ undefined$/,
  "HTTP/3 in `Alt-Svc`": /: browser: alt-svc: h3=.* \/ undefined$/,
};

it("differs from Traefik exactly as docs/traefik.md says", () => {
  const found = (Object.keys(journeys.weft) as StepName[]).flatMap(differences);
  const patterns = Object.values(LISTED);
  expect(found.filter((line) => !patterns.some((pattern) => pattern.test(line)))).toEqual([]);
  expect(patterns.filter((pattern) => !found.some((line) => pattern.test(line)))).toEqual([]);
  const text = page("traefik.md").replaceAll(/\s+/g, " ");
  expect(Object.keys(LISTED).filter((words) => !text.includes(words))).toEqual([]);
});

it("gives no warning for the manual's projects", async () => {
  expect(await warningsOn(hosts.a)).toEqual([]);
});

describe("a site for some users", () => {
  beforeAll(async () => {
    const wiki = yamlOf("logins.md", "Protect a site");
    const web = wiki.services.web!;
    const byGroup = yamlOf<typeof web>("logins.md", "Admit only some users").labels["weft.domain"];
    const check = "auth=http://login.auth:4180/oauth2/auth";
    const byAddress = `mail.example.com,${check}?allowed_emails=gus@example.com&allowed_emails=olga@example.com`;
    const labels = { "weft.domain": `${byGroup} ${byAddress} bare.example.com,${check}` };
    await hosts.up({ ...wiki, name: "admin", services: { web: { ...web, labels } } });
    await vi.waitFor(async () => expect(await hosts.status("weft", "https://admin.example.com/")).toBe(302), WAITING);
  }, 400_000);

  it("answers programs with 401, and everybody if the check names no users", async () => {
    const before = hosts.appRequests.length;
    expect(await hosts.status("weft", "https://admin.example.com/", "-H", "Accept: text/plain, application/json")).toBe(401);
    expect(await hosts.status("weft", "https://admin.example.com/", "-H", "Authorization: Bearer old")).toBe(401);
    expect(await hosts.status("weft", "https://admin.example.com/", "-d", "text=1")).toBe(302);
    expect(await hosts.status("weft", "https://bare.example.com/")).toBe(401);
    expect(hosts.appRequests).toHaveLength(before);
  });

  it.each([
    { user: "adam", admin: 200, mail: 403 },
    { user: "olga", admin: 200, mail: 200 },
    { user: "gus", admin: 403, mail: 200 },
  ])("leads $user through the login and back, and then checks the lists", { timeout: 200_000 }, async ({ user, admin, mail }) => {
    const browser = await hosts.browser("weft");
    try {
      const tab = await browser.newPage();
      await tab.goto(`https://admin.example.com${DEEP_LINK}`);
      await logIn(tab, user);
      await tab.waitForURL(`https://admin.example.com${DEEP_LINK}`);
      expect((await tab.goto("https://admin.example.com/?allowed_groups=guests"))!.status()).toBe(admin);
      expect((await tab.goto("https://mail.example.com/"))!.status()).toBe(mail);
    } finally {
      await browser.close();
    }
  });
});

it("still serves the recipe of 0.5.0, whose login is at a path of the site", async () => {
  const file = yamlOf("access.md", "Forward auth");
  expect(file.services.login!.command).toBe("--http-address=:4180 --upstream=static://202 --reverse-proxy --set-xauthrequest");
  const provider = ["PROVIDER=oidc", "OIDC_ISSUER_URL=https://id.example.net", "EMAIL_DOMAINS=*"].map((one) => `OAUTH2_PROXY_${one}\n`);
  await hosts.up({ ...file, name: "released" }, SECRETS + provider.join(""));
  await expect.poll(() => hosts.status("weft", "https://app.example.com/"), WAITING).toBe(403);
  await expect.poll(() => hosts.status("weft", "https://app.example.com/oauth2/start"), WAITING).toBe(302);
  const browser = await hosts.browser("weft");
  try {
    const tab = await browser.newPage();
    await tab.goto(`https://app.example.com${DEEP_LINK}`);
    await tab.getByRole("button", { name: "Sign in with" }).click();
    await logIn(tab);
    expect(await showing(tab)).toBe(`https://app.example.com${DEEP_LINK} ${HELLO}`);
  } finally {
    await browser.close();
  }
}, 400_000);
