// A published port is the oracle: the same seeded requests go to it and to the domain, over HTTP/1.1, 2 and 3. What the application and
// the client see may only differ in the headers that the table in docs/domains.md names.
// @needs caddy-package partner:visitors:newest
// @reads docs/domains.md
import { createHash } from "node:crypto";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as fc from "fast-check";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { debianArchitecture } from "../../scripts/package.ts";
import { caddyFor } from "../../scripts/release/caddy.ts";
import { ROOT } from "../../src/base/paths.ts";
import { CURL, DOOR, type OneDoor, oneDoor, TO_DOOR } from "../support/domains/one-door.ts";
import { Lab } from "../support/hosts.ts";
import { withPartner } from "../support/packages/partners.ts";

const MIRROR = fileURLToPath(new URL("../support/domains/mirror-site.mjs", import.meta.url));
const NEW_CURL = await withPartner("visitors", "newest");
const NAME = "app.example.org";
const PORT = { origin: `http://${NAME}:8080`, flag: "--http1.1" };
const DOMAIN = ["--http1.1", "--http2", "--http3-only"].map((flag) => ({ origin: `https://${NAME}`, flag }));
/** Longer than each timeout that Caddy has by default. */
const PAUSE_S = 70;

type Way = typeof PORT;
type Headers = Record<string, readonly string[]>;

interface Case {
  readonly method: string;
  readonly path: string;
  readonly headers: readonly string[];
  readonly upload: { readonly bytes: number; readonly flags: readonly string[] } | null;
  /** See mirror-site.mjs. */
  readonly answer: object;
}

/** The headers in the table's rows that begin with this word. */
function listed(side: "Request" | "Response"): string[] {
  const [table] = /(?<=^## What the front door changes\n).*?(?=^## )/ms.exec(readFileSync(join(ROOT, "docs/domains.md"), "utf8"))!;
  const rows = table.split("\n").filter((row) => row.startsWith(`| ${side}`) || row.startsWith("| Both"));
  return rows.flatMap((row) => Array.from(row.matchAll(/`([A-Z][\w-]+)`/g), ([, name]) => name!.toLowerCase()));
}

const without = (headers: Headers, names: readonly string[]): Headers =>
  Object.fromEntries(Object.entries(headers).filter(([name]) => !names.includes(name)));

const REQUEST_HEADERS = [
  ...["api_key: 1", "X.Dot: 2", "x-amz-meta-original_name: a b.txt", "X-Twice: a", "X-Twice: b", "X-Empty;", "X-Utf8: grüße"],
  ...["Authorization: Bearer abc", "Cookie: a=1; b=2", "Range: bytes=1-", 'If-None-Match: W/"x"', "Accept-Encoding: br", "User-Agent:"],
  ...["Origin: https://other.example", "Destination: https://app.example.org/b", "Depth: infinity", `X-Large: ${"a".repeat(30_000)}`],
  ...["X-Braces: {env.HOME} {http.request.host}", "Cache-Control: no-cache", "Accept:", "Content-Type: multipart/form-data; boundary=x"],
];
const RESPONSE_HEADERS = [
  ["Set-Cookie", "a=1; Path=/"],
  ["Set-Cookie", "b=2; Secure"],
  ["Server", "app"],
  ["ETag", '"v1"'],
  ["X_Under.Dot", "{env.HOME}"],
  ["Location", "http://elsewhere.example/a%2Fb"],
  ["Cache-Control", "max-age=1"],
  ["WWW-Authenticate", 'Basic realm="app"'],
  ["Content-Type", "text/event-stream"],
];
const PATHS = [
  ...["/", "/a//b/", "/a/../b/./c", "/a%2Fb%2fc", "/%7Euser/%41", "/gr%C3%BC%C3%9Fe", "/%ff", "/a;v=1,2", "/a+b:c@d", "/a'(b)*!$&="],
  ...[
    "/?",
    "/?b=2&a=1&a",
    "/?a=1;b=2",
    "/?q=%zz",
    "/?q={env.HOME}",
    "/?to=https://a/../b%2F",
    "/.well-known/caldav",
    `/${"p".repeat(9000)}`,
  ],
];
const UPLOADS = [[], ["-H", "Transfer-Encoding: chunked"], ["-H", "Expect: 100-continue"], ["-H", "Content-Encoding: gzip"]];

const SAMPLED = await fc.sample(
  fc.record({
    method: fc.constantFrom("GET", "GET", "OPTIONS", "POST", "PUT", "PATCH", "DELETE", "PROPFIND", "MKCOL", "REPORT"),
    headers: fc.subarray(REQUEST_HEADERS),
    upload: fc.option(fc.record({ bytes: fc.constantFrom(0, 1, 70_000, 5_000_000), flags: fc.constantFrom(...UPLOADS) }), { freq: 2 }),
    answer: fc.record({
      status: fc.constantFrom(200, 201, 207, 302, 401, 404, 418, 500, 502, 503, 504),
      headers: fc.subarray(RESPONSE_HEADERS).map((all) => all.flat()),
      bytes: fc.constantFrom(3, 600, 70_000, 5_000_000),
      form: fc.constantFrom("length", "chunks", "trailers", "gzip", "range"),
    }),
  }),
  { seed: Number(process.env.WEFT_SEED ?? 1), numRuns: 3 * PATHS.length },
);
const CASES: Case[] = SAMPLED.map((one, at) => ({ ...one, path: PATHS[at % PATHS.length]! }));
const PLAIN: Case = { method: "GET", path: "/", headers: [], upload: null, answer: {} };

const lab = new Lab();
let door: OneDoor;
let files = 0;

const curl = ({ origin, flag }: Way, path: string, ...flags: readonly string[]): string[] => [
  ...[...CURL, ...TO_DOOR, "--path-as-is", "--globoff", flag, ...flags],
  origin + path,
];
const shell = (script: string, argv: readonly string[]): Promise<string> =>
  door.outside.must([...NEW_CURL, "sh", "-ec", script, "sh", ...argv], { timeoutMs: 200_000 });

function headersIn(block: string): Headers {
  const headers: Record<string, string[]> = {};
  for (const [, name, value] of block.matchAll(/^([\w.-]+): ?(.*?)\r?$/gm))
    headers[name!.toLowerCase()] = [...(headers[name!.toLowerCase()] ?? []), value!];
  return headers;
}

/** Returns what the application and the client saw, apart from the table's headers. */
async function send(way: Way, { method, path, headers, upload, answer }: Case): Promise<object> {
  const name = `case-${files++}`;
  const [seen, sent, head, body] = ["", ".sent", ".head", ".body"].map((end) => join(door.folder, name + end)) as [string, ...string[]];
  if (upload !== null) writeFileSync(sent!, Buffer.alloc(upload.bytes, "upload"));
  const flags = [
    ...(method === "HEAD" ? ["--head"] : ["-X", method]),
    ...[...headers, `X-Case: ${name}`, `X-Answer: ${JSON.stringify(answer)}`].flatMap((line) => ["-H", line]),
    ...(upload === null ? [] : ["--data-binary", `@${sent}`, "-H", "Expect:", ...upload.flags]),
  ];
  writeFileSync(body!, "");
  const status = await shell('exec "$@"', curl(way, path, ...flags, "-D", head!, "-o", body!, "-w", "%{http_code}"));
  const request = JSON.parse(readFileSync(seen, "utf8")) as { headers: Headers };
  const response = {
    status,
    headers: without(headersIn(readFileSync(head!, "latin1").replace(/^(HTTP\S+ 100\b.*?\r\n\r\n)+/s, "")), listed("Response")),
    body: method === "HEAD" ? "" : createHash("sha256").update(readFileSync(body!)).digest("hex"),
  };
  for (const file of [seen, sent!, head!, body!]) rmSync(file, { force: true });
  expect(request.headers.host).toEqual([way.origin.replace(/.*\//, "")]);
  return { request: { ...request, headers: without(request.headers, [...listed("Request"), "host", "x-case"]) }, response };
}

beforeAll(async () => {
  door = await oneDoor(lab, join(await caddyFor(debianArchitecture()), "caddy"));
  await door.daemon.must("service", "create", "--network", "shop", "--domain", `${NAME},port=5000`, "app");
  await door.daemon.must(
    "run",
    "-qd",
    "--name",
    "app-1",
    "--service",
    "app",
    "-p",
    "8080:5000",
    "--",
    process.execPath,
    MIRROR,
    door.folder,
  );
  await door.opened(`https://${NAME}/`);
});
afterAll(() => lab.dispose());

describe.each(DOMAIN)("with $flag", (way) => {
  const special = [
    { ...PLAIN, method: "HEAD" },
    { ...PLAIN, answer: { status: 204, bytes: 0, form: "chunks" } },
    { ...PLAIN, answer: { status: 304, bytes: 0, form: "chunks", headers: ["ETag", '"v1"'] } },
    { ...PLAIN, method: "PUT", upload: { bytes: 200_000_000, flags: [] } },
    { ...PLAIN, method: "PUT", upload: { bytes: 5_000_000, flags: [] }, answer: { isEarly: true, bytes: 600 } },
  ];

  it.each([...CASES, ...special].map((one, at) => [at, one.method, one.path.slice(0, 30), one] as const))(
    "%d: %s %s arrives and is answered as at the port",
    async (_at, _method, _path, one) => {
      expect(await send(way, one)).toEqual(await send(PORT, one));
    },
  );

  it.each(["length", "chunks"])("passes on the start of an answer with %s before its end", async (form) => {
    const answer = `X-Answer: ${JSON.stringify({ form, bytes: 600, pauseMs: 60_000 })}`;
    expect(await shell('"$@" 2>/dev/null || true', curl(way, "/", "-H", answer, "--max-time", "3"))).toBe("the quick ");
  });
});

it("lets the application refuse an upload before it is sent", async () => {
  writeFileSync(join(door.folder, "large"), Buffer.alloc(5_000_000));
  const flags = ["-T", join(door.folder, "large"), "-H", "Expect: 100-continue", "-w", "%{http_code} %{size_upload}"];
  for (const way of [PORT, DOMAIN[0]!]) expect(await shell('exec "$@"', curl(way, "/refuse", ...flags))).toBe("413 0");
});

it("passes on a request's trailers", async () => {
  const head = `POST / HTTP/1.1\r\nHost: ${NAME}\r\nX-Case: trailers\r\nConnection: close\r\nTransfer-Encoding: chunked\r\nTrailer: X-Sum\r\n`;
  const input = `${head}\r\n2\r\nab\r\n0\r\nX-Sum: 2\r\n\r\n`;
  await door.outside.execute(["openssl", "s_client", "-quiet", "-servername", NAME, "-connect", `${DOOR}:443`], { input });
  expect(JSON.parse(readFileSync(join(door.folder, "trailers"), "utf8")).trailers).toEqual({ "x-sum": "2" });
});

it("continues downloads, uploads and answers after a long pause", { timeout: 240_000 }, async () => {
  const paused = (way: Way): Promise<string>[] => {
    const asking = (answer: object, ...flags: string[]): string[] =>
      curl(way, "/", "-H", `X-Answer: ${JSON.stringify(answer)}`, "--max-time", "180", ...flags);
    return [
      shell(`(echo a; sleep ${PAUSE_S}; echo b) | "$@" | wc -c`, asking({}, "-T", ".")),
      shell('"$@" | wc -c', asking({ bytes: 600, form: "chunks", pauseMs: 1000 * PAUSE_S })),
      // While curl is blocked, it sends no QUIC packets, so that connection ends.
      ...(way === DOMAIN[2] ? [] : [shell(`"$@" | (sleep ${PAUSE_S}; wc -c)`, asking({ bytes: 60_000_000 }))]),
    ];
  };
  const sizes = await Promise.all([PORT, ...DOMAIN].map(async (way) => (await Promise.all(paused(way))).map(Number)));
  expect(sizes).toEqual([...Array(3).fill([5, 600, 60_000_000]), [5, 600]]);
});
