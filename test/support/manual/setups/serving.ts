// What tests prepare for the pages on ports, services and domains.
import { expect } from "vitest";
import { addCaddy } from "../../installed-caddy.ts";
import { CLUSTER, pointed, serves, WAITING } from "./preparations.ts";
import type { Setups } from "./setup.ts";

export const SERVING: Setups = {
  "docs/ports.md": {
    firstExample: { before: { "the package dnsmasq-base": ([a]) => a.install("dnsmasq-base") }, after: serves("http://192.0.2.1:8081/") },
  },
  "docs/services.md": { firstExample: { after: serves("http://192.0.2.1:8000/") }, assumed: { "On several hosts": CLUSTER } },
  "docs/domains.md": {
    firstExample: {
      before: { "Point the domain's A or AAAA record to your host": pointed("shop.example.com") },
      after: serves("https://shop.example.com/"),
    },
    assumed: {
      "Domains and HTTPS": `${CLUSTER}$ weft network create -d overlay shop
`,
    },
    programs: [addCaddy],
  },
  "docs/certificates.md": {
    assumed: {
      "Your own certificates": `$ openssl req -x509 -newkey rsa:2048 -nodes -subj /O=Example -addext 'subjectAltName=DNS:*.example.com' -out fullchain.pem -keyout privkey.pem
`,
    },
  },
  "docs/access.md": {
    firstExample: {
      asUser: true,
      before: { "# Who may visit a site": ([a]) => a.installDocker(), "weft.domain: shop.example.com": pointed("shop.example.com") },
      after: ([a]) => expect.poll(() => a.lan.visit("https://shop.example.com/"), WAITING).toBe("hello 200"),
    },
    assumed: {
      "With commands": `$ weft network create shop
$ weft service create --network shop --domain shop.example.com web
$ weft service create --network shop login
$ (umask 077; echo sesame > anna.txt)
`,
    },
    programs: [addCaddy],
  },
};
