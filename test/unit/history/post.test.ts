// Which certificates the server of notify.url may have, and what the user reads about the others.
// @needs openssl
import { execFile, execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, it, onTestFinished, vi } from "vitest";
import { post } from "../../../src/history/post.ts";
import { createSiteAuthority, issueForSite } from "../../../src/trust/site-authority.ts";

const YEAR_MS = 365 * 86_400_000;
const own = createSiteAuthority(Date.now() - 2 * YEAR_MS);
const foreign = createSiteAuthority(Date.now());

async function serve({ certificate, key }: ReturnType<typeof issueForSite>): Promise<{ url: URL; titles: unknown[] }> {
  const titles: unknown[] = [];
  const server = createServer({ cert: certificate, key }, (request, response) => {
    titles.push(request.headers.title);
    response.end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return { url: new URL(`https://localhost:${(server.address() as AddressInfo).port}/secret-topic`), titles };
}

const postTo = (url: URL, roots: readonly string[] = [own.certificate]): Promise<void> =>
  post(url, { title: "hello", tag: "warning", text: "text" }, new AbortController().signal, roots);

it("posts once to a site with a certificate from Weft's own CA", async () => {
  const { url, titles } = await serve(issueForSite(own, "localhost", Date.now()));
  await expect(postTo(url, [])).rejects.toThrow("isn't from a CA that this host trusts");
  await postTo(url);
  expect(titles).toEqual(["hello"]);
});

it.each([
  [issueForSite(own, "localhost", Date.now() - YEAR_MS), "its certificate has expired: renew it, or correct this host's clock"],
  [
    issueForSite(own, "localhost", Date.now() + YEAR_MS),
    "its certificate isn't valid yet: correct the clock of this host or of the server",
  ],
  [issueForSite(own, "ntfy.home.arpa", Date.now()), "its certificate isn't for localhost: use a name that the certificate has"],
])("refuses a wrong certificate, case %#", async (pair, message) => {
  const { url, titles } = await serve(pair);
  await expect(postTo(url)).rejects.toThrow(new Error(message));
  expect(titles).toEqual([]);
});

it("tells how the daemon's Node comes to trust another CA", async () => {
  const { url, titles } = await serve(issueForSite(foreign, "localhost", Date.now()));
  const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-post-`));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, "notify.crt");
  writeFileSync(file, foreign.certificate);
  const postFromNode = (options: readonly string[], env: NodeJS.ProcessEnv): Promise<unknown> =>
    promisify(execFile)(process.execPath, [...options, "-e", `https.get("${url}", { agent: false }).end()`], { env });

  await expect(postTo(url)).rejects.toThrow(/in the environment variable NODE_EXTRA_CA_CERTS$/);
  await postFromNode([], { NODE_EXTRA_CA_CERTS: file });

  const options = vi.spyOn(process, "execArgv", "get").mockReturnValue(["--use-openssl-ca"]);
  onTestFinished(() => options.mockRestore());
  await expect(postTo(url)).rejects.toThrow("run `sudo update-ca-certificates`, and restart the daemon");
  // That command does this in /etc/ssl/certs.
  execFileSync("openssl", ["rehash", folder]);
  await postFromNode(["--use-openssl-ca"], { SSL_CERT_DIR: folder });
  expect(titles).toHaveLength(2);
});
