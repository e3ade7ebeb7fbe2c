// Certificates of a cluster, as openssl reads and verifies them.
// @needs openssl
import { execFileSync } from "node:child_process";
import { createPublicKey, generateKeyPairSync, type KeyObject, X509Certificate } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import {
  certificateFor,
  createAuthority,
  createNodeKey,
  fingerprint,
  issueCertificate,
  signerOf,
  succeed,
} from "../../../src/trust/authority.ts";

const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-trust-`));
const file = (name: string): string => join(folder, name);
const openssl = (...args: readonly string[]): string => execFileSync("openssl", args, { encoding: "utf8", stdio: "pipe" });

const authority = createAuthority("weft-k3v9");
const key = createNodeKey();
const manager = issueCertificate(authority, { publicKey: key.publicKey, node: "n1", isManager: true });
const worker = issueCertificate(authority, { publicKey: key.publicKey, node: "n2", isManager: false });

beforeAll(() => {
  writeFileSync(file("authority.pem"), authority.certificate);
  writeFileSync(file("authority.key"), authority.key);
  writeFileSync(file("manager.pem"), manager);
  writeFileSync(file("worker.pem"), worker);
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** `options` may name another authority: the last one counts. */
function verify(certificate: string, ...options: readonly string[]): string {
  try {
    return openssl("verify", "-x509_strict", "-CAfile", file("authority.pem"), ...options, file(certificate)).trim();
  } catch (error) {
    return (error as { stderr: string }).stderr;
  }
}
const unix = (date: string): string => String(Date.parse(date) / 1000);

describe("certificates", () => {
  it.each(["1970-01-02", "2026-12-20", "2049-12-31", "2050-01-01", "2120-06-01"])("are valid on %s", (date) => {
    for (const purpose of ["sslserver", "sslclient"]) {
      expect(verify("manager.pem", "-attime", unix(date), "-purpose", purpose)).toBe(`${file("manager.pem")}: OK`);
    }
  });

  it("name the node and its role", () => {
    expect(new X509Certificate(manager).subjectAltName).toBe("DNS:n1.node.weft, DNS:node.weft, DNS:manager.weft");
    expect(new X509Certificate(worker).subjectAltName).toBe("DNS:n2.node.weft, DNS:node.weft");
    expect(verify("worker.pem", "-verify_hostname", "node.weft")).toContain("OK");
    expect(verify("worker.pem", "-verify_hostname", "manager.weft")).toContain("hostname mismatch");
  });

  it("contain the node's key, and are signed by the authority's", () => {
    const { publicKey, issuer, serialNumber } = new X509Certificate(worker);
    expect(publicKey.equals(createPublicKey(key.publicKey))).toBe(true);
    expect(issuer).toBe("CN=weft-k3v9");
    expect(serialNumber).toMatch(/^[4-7][0-9A-F]{31}$/);
    expect(serialNumber).not.toBe(new X509Certificate(manager).serialNumber);
  });

  it("are refused under another authority of the same name", () => {
    writeFileSync(file("other.pem"), createAuthority("weft-k3v9").certificate);
    expect(verify("worker.pem", "-CAfile", file("other.pem"))).toContain("unable to get local issuer certificate");
  });

  it("sign no others", () => {
    const forged = issueCertificate(
      { certificate: worker, key: key.privateKey },
      { publicKey: key.publicKey, node: "n3", isManager: true },
    );
    writeFileSync(file("forged.pem"), forged);
    expect(verify("forged.pem", "-untrusted", file("worker.pem"))).toContain("invalid CA certificate");
  });

  it("have the fingerprint that openssl computes", () => {
    const expected = openssl("x509", "-in", file("manager.pem"), "-noout", "-fingerprint", "-sha256").split("=")[1]!;
    expect(fingerprint(manager)).toBe(expected.trim().replaceAll(":", "").toLowerCase());
    expect(fingerprint(new X509Certificate(manager).raw)).toBe(fingerprint(manager));
    expect(fingerprint(manager + authority.certificate)).toBe(fingerprint(manager));
  });
});

describe("an authority that takes the place of another one", () => {
  const next = succeed(authority);
  const renewed = issueCertificate(next, { publicKey: key.publicKey, node: "n1", isManager: true });
  beforeAll(() => {
    writeFileSync(file("next.pem"), next.certificate);
    writeFileSync(file("cross.pem"), next.crossSigned);
    writeFileSync(file("renewed.pem"), renewed);
  });

  it("signs certificates that hosts accept which know the former one alone", () => {
    expect(verify("renewed.pem")).toContain("unable to get local issuer certificate");
    expect(verify("renewed.pem", "-untrusted", file("cross.pem"))).toContain("OK");
    expect(verify("renewed.pem", "-CAfile", file("next.pem"))).toContain("OK");
  });

  it("accepts none of the former one, whatever is sent with it", () => {
    writeFileSync(file("all.pem"), authority.certificate + next.crossSigned);
    const refused = verify("manager.pem", "-CAfile", file("next.pem"), "-untrusted", file("all.pem"));
    expect(refused).toMatch(/self-signed certificate in certificate chain|unable to get/);
  });

  it("is found by its key, and by what it has signed", () => {
    const both = [authority.certificate, next.certificate];
    expect([certificateFor(next.key, both), certificateFor(authority.key, both)]).toEqual(both.toReversed());
    expect([signerOf(renewed + next.crossSigned, both), signerOf(manager, both)]).toEqual(both.toReversed());
    expect([certificateFor(next.key, [authority.certificate]), signerOf(renewed, [authority.certificate])]).toEqual([undefined, undefined]);
  });
});

describe("what can't be certified", () => {
  const issue = (publicKey: string, node = "n1") => issueCertificate(authority, { publicKey, node, isManager: false });

  it.each(["", "*", "a.b", "-a", "a-", "a".repeat(65), "a,DNS:manager.weft", "ä"])('is a node called "%s"', (node) => {
    expect(() => issue(key.publicKey, node)).toThrow(`the node's id "${node}" can't be in a certificate: use 1 to 64 letters`);
  });

  it("is a key of another kind", () => {
    const pem = ({ publicKey }: { publicKey: KeyObject }): string => publicKey.export({ type: "spki", format: "pem" }).toString();
    const refusal = "certificates need a P-256 key";
    expect(() => issue(pem(generateKeyPairSync("ed25519")))).toThrow(`is of type ed25519, but ${refusal}`);
    expect(() => issue(pem(generateKeyPairSync("ec", { namedCurve: "P-384" })))).toThrow(`is of type secp384r1, but ${refusal}`);
    expect(() => issue("rubbish")).toThrow("public key");
  });
});
