// Domains as messages of the API.
import type { Domain } from "../net/domain.ts";
import type { ServiceDomain } from "../records/records.ts";
import type { Domain__Output } from "./generated/weft/v1/Domain.ts";
import { unsetAmong } from "./unset.ts";

/** The controller checks it. */
export const domainOf = (message: Domain__Output): Domain => ({
  name: message.name,
  path: message.path,
  port: message.port || null,
  protocol: (message.protocol || "http") as Domain["protocol"],
  redirect: message.redirect || null,
  ...(message.strip && { strip: message.strip }),
  ...(message.to && { to: message.to }),
  ...(message.plain && { isPlain: true }),
  ...(message.from.length > 0 && { from: message.from }),
  ...(Object.keys(message.passwords).length > 0 && { passwords: message.passwords }),
  ...(message.auth && { auth: message.auth }),
  ...(message.public && { isPublic: true }),
  ...(message.token && { passesToken: true }),
  ...(message.preflight && { passesPreflights: true }),
});

/** For a request. */
export const domainRequest = (domain: Domain): Domain__Output => ({
  name: domain.name,
  path: domain.path,
  port: domain.port ?? 0,
  protocol: domain.protocol,
  redirect: domain.redirect ?? "",
  strip: domain.strip ?? "",
  to: domain.to ?? "",
  plain: domain.isPlain ?? false,
  from: [...(domain.from ?? [])],
  passwords: { ...domain.passwords },
  auth: domain.auth ?? "",
  public: domain.isPublic ?? false,
  token: domain.passesToken ?? false,
  preflight: domain.passesPreflights ?? false,
  loginService: "",
  unset: [],
});

/** For an answer, without the hashes of passwords. */
export const domainMessage = (domain: ServiceDomain): Domain__Output => ({
  ...domainRequest(domain),
  passwords: Object.fromEntries(Object.keys(domain.passwords ?? {}).map((user) => [user, ""])),
  loginService: domain.login?.service ?? "",
  unset: unsetAmong({ from: domain.from, passwords: domain.passwords, auth: domain.auth }),
});
