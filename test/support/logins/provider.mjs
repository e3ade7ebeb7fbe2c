// An OpenID Connect provider at https://id.example.net, whose refresh tokens are valid once. Any name and password log in. It appends a
// line to LOG for each request for tokens.
//
//   node provider.mjs MODULE CERT KEY LOG
import { appendFileSync, readFileSync } from "node:fs";
import { createServer } from "node:https";

const [module = "", cert = "", key = "", log = ""] = process.argv.slice(2);
const { default: Provider } = await import(module);

/** @type {Record<string, string[]>} */
const GROUPS = { adam: ["admins"], olga: ["ops"], gus: ["guests"] };

const provider = new Provider("https://id.example.net", {
  clients: [
    {
      client_id: "ID",
      client_secret: "SECRET",
      grant_types: ["authorization_code", "refresh_token"],
      redirect_uris: ["auth", "app"].map((name) => `https://${name}.example.com/oauth2/callback`),
    },
  ],
  claims: { email: ["email", "email_verified"], profile: ["preferred_username", "groups"] },
  conformIdTokenClaims: false,
  pkce: { required: () => false },
  issueRefreshToken: () => true,
  rotateRefreshToken: true,
  findAccount: (/** @type {unknown} */ _, /** @type {string} */ name) => ({
    accountId: name,
    claims: () => ({ sub: name, email: `${name}@example.com`, email_verified: true, preferred_username: name, groups: GROUPS[name] }),
  }),
});
for (const event of ["grant.success", "grant.error"]) {
  provider.on(event, (/** @type {{ oidc: { params: { grant_type: string } } }} */ { oidc }) =>
    appendFileSync(log, `${JSON.stringify(`${oidc.params.grant_type} ${event}`)}\n`),
  );
}
createServer({ cert: readFileSync(cert), key: readFileSync(key) }, provider.callback()).listen(443);
