// Certificates that users bring, as OpenSSL makes them, and those of Weft's authority for private names, as OpenSSL judges them.
// @needs openssl
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { checkOwnCertificate } from "../../../../src/doors/certificates/own-certificate.ts";
import { certificateId, readWindow } from "../../../../src/doors/certificates/renewal-info.ts";
import { removeOwn, renew, storeOwn } from "../../../../src/doors/certificates/requests.ts";
import { Certificates, type Pair } from "../../../../src/doors/certificates/rows.ts";
import { HostRows } from "../../../../src/doors/host-rows.ts";
import { FIRST_PRIVATE_ENDINGS, PRIVATE_ENDINGS } from "../../../../src/net/domain.ts";
import { createSiteAuthority, issueForSite, widened } from "../../../../src/trust/site-authority.ts";
import { MemoryStore } from "../../../support/fakes/memory-store.ts";

const DAY_MS = 86_400_000;
const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-certificates-`));
afterAll(() => rmSync(folder, { recursive: true }));

const P256 = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";

function made(file: string, names: string, flags = P256): Pair {
  const words = `req -x509 -days 30 -subj /CN=${file} -out ${file}.pem -keyout ${file}.key ${flags}`.split(" ");
  execFileSync("openssl", [...words, ...(names === "" ? [] : ["-addext", `subjectAltName=${names}`])], { cwd: folder, stdio: "pipe" });
  return { certificate: readFileSync(join(folder, `${file}.pem`), "utf8"), key: readFileSync(join(folder, `${file}.key`), "utf8") };
}

const issuer = made("issuer", "");
const leaf = made("leaf", "DNS:Shop.example.com,IP:192.0.2.1", `${P256} -CA issuer.pem -CAkey issuer.key`);
const chain = leaf.certificate + issuer.certificate;
const check = (certificate: string, key: string, nowMs = Date.now()) => checkOwnCertificate({ certificate, key }, nowMs);

describe("a user's own certificate", () => {
  it.each([
    ["as it should be", chain, leaf.key],
    ["with its issuer first", issuer.certificate + leaf.certificate, leaf.key],
    ["with its key in the same file", leaf.key + chain, ""],
    ["with Windows' line ends", chain.replaceAll("\n", "\r\n"), leaf.key.replaceAll("\n", "\r\n")],
    ["indented, between other text", `subject=x\n${chain.replaceAll("\n", " \n\n  ")}bye`, `Bag Attributes\n${leaf.key}`],
  ])("is read %s", (_, certificate, key) => {
    expect(check(certificate, key)).toEqual({ pair: { certificate: chain, key: leaf.key }, warnings: [] });
  });

  it("causes a warning without its issuer", () => {
    expect(check(leaf.certificate, leaf.key).warnings).toEqual([expect.stringContaining("use fullchain.pem")]);
  });

  it.each<[string, () => unknown]>([
    ["isn't PEM", () => check(leaf.key, leaf.certificate)],
    ["is incomplete", () => check(chain.slice(0, -100), leaf.key)],
    ["certificate 1 in the file is damaged", () => check(chain.replace("MII", "AAA"), leaf.key)],
    ["there is no key", () => check(chain, "")],
    ["doesn't belong to the certificate", () => check(leaf.certificate, issuer.key)],
    ["no DNS name", () => check(issuer.certificate, issuer.key)],
    ["expired on", () => check(chain, leaf.key, Date.now() + 31 * DAY_MS)],
    ["is only valid from", () => check(chain, leaf.key, Date.now() - DAY_MS)],
    ["has a passphrase", () => check(chain, made("locked", "", `${P256.replace("-nodes", "-passout")} pass:sesame`).key)],
    ["rsa with 1024 bits", () => check(chain, made("weak", "", "-newkey rsa:1024 -nodes").key)],
  ])("is refused: %s", (reason, attempt) => {
    expect(attempt).toThrow(reason);
  });

  it("counts for the names that it covers, and replaces those that have no others", async () => {
    const own = await HostRows.open(new MemoryStore());
    const rows = (): Certificates => new Certificates(own);
    const store = (file: string, names: string, at: number): Promise<void> =>
      own.change(storeOwn(rows(), made(file, names), new Date(at).toISOString()).changes);
    const issuers = (...names: string[]): unknown[] => names.map((name) => rows().forName(name)?.issuer);
    await store("one", "DNS:a.example.com", 1);
    await store("wide", "DNS:*.example.com,DNS:example.org", 2);
    expect(issuers("a.example.com", "*.example.com", "example.com", "b.a.example.com")).toEqual(["wide", "wide", undefined, undefined]);
    await store("two", "DNS:a.example.com,DNS:b.example.com", 3);
    expect([rows().held.length, ...issuers("a.example.com", "c.example.com")]).toEqual([2, "two", "wide"]);
    expect(() => renew(rows(), ["a.example.com"], new Set(["a.example.com"]))).toThrow(
      "Weft doesn't request certificates for a.example.com",
    );
    await own.change(removeOwn(rows(), "*.example.com"));
    expect([own.list("secret/").size, ...issuers("c.example.com")]).toEqual([1, undefined]);
  });
});

describe("the authority for private names", () => {
  const authority = createSiteAuthority(Date.now());
  const judged = (name: string, asked = name, signer = authority, trusted = signer): string => {
    writeFileSync(join(folder, "root.pem"), trusted.certificate);
    const argv = ["verify", "-x509_strict", "-purpose", "sslserver", "-CAfile", "root.pem", "-verify_hostname", asked];
    const { stdout, stderr } = spawnSync("openssl", argv, { cwd: folder, input: issueForSite(signer, name, Date.now()).certificate });
    return `${stdout}${stderr}`;
  };

  it("certifies them", () => {
    const outcomes = [judged("wiki.internal"), judged("localhost"), judged("*.apps.localhost", "a.apps.localhost")];
    expect(outcomes).toEqual(outcomes.map(() => "stdin: OK\n"));
  });

  it.each(PRIVATE_ENDINGS)("certifies names that end with %s", (ending) => {
    expect(judged(`nas.${ending}`)).toBe("stdin: OK\n");
  });

  it("stays valid for those who have its root of an earlier version", () => {
    const old = createSiteAuthority(Date.now(), FIRST_PRIVATE_ENDINGS);
    const wide = widened(old, Date.now());
    const outcome = (name: string, signer: Pair, trusted: Pair): boolean => judged(name, name, signer, trusted) === "stdin: OK\n";
    expect([outcome("a.internal", wide, old), outcome("a.internal", old, wide), outcome("a.lan", wide, wide)]).toEqual([true, true, true]);
    expect([outcome("a.lan", wide, old), outcome("a.example.com", wide, wide), outcome("a.arpa", wide, wide)]).toEqual([
      false,
      false,
      false,
    ]);
  });

  it("is believed for no other name, even if its key is stolen", () => {
    for (const name of ["bank.example.com", "wiki.notinternal"]) expect(judged(name)).toContain("permitted subtree violation");
  });
});

describe("renewal information", () => {
  it("is asked for by the identifier of the example in RFC 9773, 4.1", () => {
    made("ari", "", `${P256} -addext subjectKeyIdentifier=69885B6B87464041E1B37B847BA0AE2CDE01C8D4`);
    const { certificate } = made("renewed", "DNS:example.com", `${P256} -CA ari.pem -CAkey ari.key -set_serial 0x87654321`);
    expect(certificateId(certificate)).toBe("aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE");
  });

  const [start, end] = ["2027-01-02T04:00:00Z", "2027-01-03T04:00:00.5+00:00"];

  it.each([
    ["21600", 21_600_000],
    ["Thu, 01 Jan 1970 00:02:00 GMT", 120_000],
    ["", null],
  ])("is asked for again after %j", (header, askAfterMs) => {
    expect(readWindow({ suggestedWindow: { start, end } }, header, 0)).toEqual({
      startMs: Date.parse(start),
      endMs: Date.parse(end),
      askAfterMs,
    });
  });

  it.each([null, {}, { start: end, end: start }, { start, end: start }, { start: "soon", end }])(
    "doesn't count with the window %j",
    (window) => {
      expect(() => readWindow({ suggestedWindow: window }, "", 0)).toThrow("no valid suggestedWindow");
    },
  );
});
