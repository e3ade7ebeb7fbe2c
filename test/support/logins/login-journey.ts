// Takes Chromium through the sites of login-hosts.ts, and records for each step what the browser, the apps, the login service and the
// provider saw. The session is due for renewal at each step, and its refresh token is valid once. So a step that loses the renewed cookie
// also breaks the next.
import { setTimeout as wait } from "node:timers/promises";
import type { Page, Response } from "playwright-core";
import type { LoginHosts, Message, ProxyName } from "./login-hosts.ts";

export const COOKIE_REFRESH = "--cookie-refresh=1s";
/** oauth2-proxy rounds the time down to seconds. */
const UNTIL_DUE_MS = 2100;
export const DEEP_LINK = "/pages/a%20b?q=1&next=%2Fx%3Fy%3D2";
const WIKI = "https://wiki.example.com";

/** Answers the provider's two forms. */
export async function logIn(page: Page, user = "anna"): Promise<void> {
  await page.fill("[name=login]", user);
  await page.fill("[name=password]", "sesame");
  await page.getByRole("button", { name: "Sign-in" }).click();
  await page.getByRole("button", { name: "Continue" }).click();
  await page.waitForURL((url) => url.hostname !== "id.example.net");
}

/** Returns the page's URL and text, or only that it is the provider's form. */
export async function showing(page: Page): Promise<string> {
  return (await page.locator("[name=login]").count()) > 0 ? "the provider's form" : `${page.url()} ${await page.textContent("body")}`;
}

const open = async (page: Page, url: string): Promise<string> => {
  await page.goto(url);
  return await showing(page);
};

/** Browsers send a preflight before a PUT to another origin. */
const put = (page: Page, url: string, headers: Record<string, string> = {}): Promise<string> =>
  page.evaluate(
    (call) =>
      fetch(call.url, { method: "PUT", credentials: "include", headers: call.headers, body: "text" }).then(
        (response) => response.text(),
        () => "refused",
      ),
    { url, headers },
  );

const STEPS = {
  async "deep link"(page: Page): Promise<string> {
    await page.goto(WIKI + DEEP_LINK);
    await logIn(page);
    return await showing(page);
  },
  "second site": (page: Page) => open(page, "https://shop.example.com/cart?item=7"),
  renewal: (page: Page) => open(page, `${WIKI}/later`),
  redirect: (page: Page) => open(page, `${WIKI}/moved`),
  "own token": (page: Page) => put(page, `${WIKI}/own`, { Authorization: "Bearer own" }),
  "call with token": (page: Page) => put(page, "https://api.example.com/items?id=1", { Authorization: "Bearer own" }),
  "call with password": (page: Page) => put(page, "https://vault.example.com/items", { Authorization: `Basic ${btoa("anna:sesame")}` }),
  "call without preflight": (page: Page) => put(page, "https://shop.example.com/items"),
  // Traefik loses the cookie that is renewed here, so no later step needs a renewal.
  WebSocket: (page: Page) =>
    page.evaluate(
      () =>
        new Promise<string>((resolve) => {
          const socket = new WebSocket("wss://wiki.example.com/live?room=1");
          socket.onmessage = ({ data }) => resolve(data);
          socket.onerror = () => resolve("refused");
        }),
    ),
  async logout(page: Page, link: string): Promise<string> {
    await page.goto(link);
    await page.getByRole("button", { name: "Yes, sign me out" }).click();
    await page.waitForURL(/success/);
    return await open(page, `${WIKI}/later`);
  },
  "second site after logout": (page: Page) => open(page, "https://shop.example.com/cart"),
} as const;

export type StepName = keyof typeof STEPS;

export interface Seen {
  /** What the visitor sees. */
  readonly result: string;
  /** Whether the browser has another session cookie than before the step. */
  readonly hasNewSession: boolean;
  /** Those of the browser's cookies for the sites, with their domains. */
  readonly cookies: readonly string[];
  readonly grants: readonly string[];
  readonly browser: readonly Message[];
  readonly app: readonly Message[];
  readonly login: readonly Message[];
}

export type Journey = Readonly<Record<StepName, Seen>>;

async function messageOf(response: Response): Promise<Message> {
  return { line: `${response.request().method()} ${response.url()} ${response.status()}`, headers: await response.allHeaders() };
}

/** `logout`: the link that logs out. */
export async function journey(hosts: LoginHosts, proxy: ProxyName, logout: string): Promise<Journey> {
  const browser = await hosts.browser(proxy);
  const steps: { name: string; fromMs: number; toMs: number; seen: Omit<Seen, "login"> }[] = [];
  try {
    const page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    const responses: Promise<Message>[] = [];
    page.on("response", (response) => {
      if (new URL(response.url()).hostname.endsWith(".example.com")) responses.push(messageOf(response));
    });
    let lastSession: string | undefined;
    for (const [name, act] of Object.entries(STEPS)) {
      const fromMs = Date.now();
      const before = { app: hosts.appRequests.length, grants: hosts.grants.length };
      const result = await act(page, logout);
      await wait(UNTIL_DUE_MS);
      const cookies = (await page.context().cookies()).filter(({ domain }) => domain.endsWith(".example.com"));
      const session = cookies.find((cookie) => cookie.name === "_oauth2_proxy")?.value;
      const seen = {
        result,
        hasNewSession: session !== undefined && session !== lastSession,
        cookies: cookies.map((cookie) => `${cookie.name} ${cookie.domain}`).sort(),
        grants: hosts.grants.slice(before.grants),
        browser: await Promise.all(responses.splice(0)),
        app: hosts.appRequests.slice(before.app),
      };
      lastSession = session;
      steps.push({ name, fromMs, toMs: Date.now(), seen });
    }
  } finally {
    await browser.close();
  }
  const captured = await hosts.captured();
  const entries = steps.map(({ name, fromMs, toMs, seen }) => {
    const login = captured.filter(({ atMs }) => atMs >= fromMs && atMs < toMs);
    return [name, { ...seen, login }];
  });
  return Object.fromEntries(entries);
}
