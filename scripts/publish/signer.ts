// Signs with the maintainers' OpenPGP keys, which gpg holds in a temporary folder. There are two keys while one replaces the other. Both
// then sign, and apt accepts a file if it knows either.
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { run, StepError } from "../steps.mjs";

export const KEY_VARIABLE = "WEFT_SIGNING_KEY";
const REMEDY = 'see "Publishing" in CONTRIBUTING.md';

export interface Signer {
  /** in ASCII */
  publicKeys: string;
  sign: (kind: "--clearsign" | "--detach-sign", file: string, output: string) => Promise<unknown>;
  /** returns a clearsigned text, or null if none of the keys has signed it */
  verified: (signed: Buffer) => Promise<string | null>;
}

async function signerIn(home: string, secretKeys: string): Promise<Signer> {
  const GPG = ["gpg", "--homedir", home, "--batch", "--yes", "--quiet", "--pinentry-mode", "error"];
  const output = join(home, "output");
  // A failure shows below, as a missing key.
  await run([...GPG, "--import"], { input: secretKeys }).catch(() => {});
  const rows = (await run([...GPG, "--with-colons", "--list-secret-keys"])).split("\n").map((line) => line.split(":"));
  const ids = rows.flatMap(([kind, , , , id = ""]) => (kind === "sec" ? [id] : []));
  if (ids.length === 0)
    throw new StepError(`${KEY_VARIABLE} has no secret key: set it to the output of \`gpg --armor --export-secret-keys\``);
  for (const [kind, , , , id, , expiry, , , , , uses = ""] of rows) {
    if (expiry && (kind === "sec" || (kind === "ssb" && uses.includes("s"))))
      throw new StepError(`the key ${id} expires, and \`apt update\` would then fail on every machine: remove its expiry date, ${REMEDY}`);
  }
  await run([...GPG, "--armor", "--export-options", "export-minimal", "--output", output, "--export"]);
  const publicKeys = readFileSync(output, "utf8");
  const users = ids.flatMap((id) => ["--local-user", id]);

  const sign: Signer["sign"] = (kind, file, signature) =>
    run([...GPG, ...users, "--armor", "--digest-algo", "SHA512", "--output", signature, kind, file]);
  await sign("--detach-sign", output, join(home, "trial")).catch((error) => {
    throw new StepError(`gpg can't sign with ${KEY_VARIABLE}: it needs a signing key without a passphrase, ${REMEDY}`, error.output);
  });

  async function verified(signed: Buffer): Promise<string | null> {
    rmSync(output, { force: true });
    // gpg fails if it doesn't know one of several keys, so its status lines decide.
    const status = await run([...GPG, "--status-fd", "1", "--output", output, "--verify"], { input: signed.toString() }).catch(
      (error: StepError) => error.output,
    );
    return /^\[GNUPG:\] GOODSIG /m.test(status) && !/^\[GNUPG:\] (BADSIG|ERROR) /m.test(status) ? readFileSync(output, "utf8") : null;
  }
  return { publicKeys, sign, verified };
}

/** Runs `work` with the keys of the environment, and leaves no copy of them. */
export async function withSigner(work: (signer: Signer) => Promise<void>): Promise<void> {
  const secretKeys = process.env[KEY_VARIABLE];
  // The programs that this process starts don't need it.
  delete process.env[KEY_VARIABLE];
  if (!secretKeys) throw new StepError(`${KEY_VARIABLE} is empty, so nothing can be signed: set it to the signing key, ${REMEDY}`);
  const home = mkdtempSync(join(tmpdir(), "weft-keys-"));
  try {
    await work(await signerIn(home, secretKeys));
  } finally {
    await run(["gpgconf", "--homedir", home, "--kill", "all"]).finally(() => rmSync(home, { recursive: true, force: true }));
  }
}
