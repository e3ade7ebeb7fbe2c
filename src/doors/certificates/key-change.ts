// Gives an ACME account another key (RFC 8555, 7.3.5), which neither Caddy nor weft-acme can do.
//
// A new account wouldn't lock a thief out. The CA remembers for weeks which names the old one has proven, and certifies them without a
// challenge. The account also keeps its URL in this way, which CAA records may name.
import { z } from "zod";
import { type AcmeServer, ask, jwkOf, poster, signed } from "./acme-client.ts";

const directoryAnswer = z.object({ newNonce: z.string(), newAccount: z.string(), keyChange: z.string() });

/** changed: the account has the new key. unknown: the CA has no valid account for either key. */
export type KeyChange = "changed" | "unknown";

/** Can be repeated with the same keys, as after a lost answer. Rejects if the CA can't be reached, or refuses. */
export async function changeAccountKey(server: AcmeServer, oldKey: string, newKey: string): Promise<KeyChange> {
  const urls = directoryAnswer.safeParse((await ask(server, server.directory)).body).data;
  if (urls === undefined) throw new Error(`${server.directory} doesn't answer with an ACME directory that offers a change of keys`);
  const post = await poster(server, urls.newNonce);

  /** Returns the URL of the key's account. Null: it has none, or a deactivated one. */
  const accountOf = async (key: string): Promise<string | null> => {
    const answer = await post(urls.newAccount, key, { jwk: jwkOf(key) }, { onlyReturnExisting: true });
    if (answer.isOk && answer.location !== "") return answer.location;
    if (["accountDoesNotExist", "unauthorized"].includes(answer.problem)) return null;
    throw new Error(answer.detail);
  };

  if ((await accountOf(newKey)) !== null) return "changed";
  const account = await accountOf(oldKey);
  if (account === null) return "unknown";
  const proof = signed(newKey, { jwk: jwkOf(newKey), url: urls.keyChange }, { account, oldKey: jwkOf(oldKey) });
  const answer = await post(urls.keyChange, oldKey, { kid: account }, proof);
  if (!answer.isOk) throw new Error(answer.detail);
  return "changed";
}
