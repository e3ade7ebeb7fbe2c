// Makes weft-caddy, the Debian package with the Caddy for domains. It has no service and nothing in PATH, so it can be installed beside any
// other Caddy. Weft's package only recommends it: hosts without a front door don't need it.
import { copyFileSync, mkdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { billOfCaddy } from "./bill-of-materials.ts";
import { CADDY } from "./release/caddy.ts";
import { ROOT, run } from "./steps.mjs";

const { version }: { version: string } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));

const PROGRAMS = ["caddy", "weft-acme"];

const control = (architecture: string, kilobytes: number) => `Package: weft-caddy
Version: ${version}
Architecture: ${architecture}
Maintainer: Weft maintainers <maintainers@weft.invalid>
Section: net
Priority: optional
Installed-Size: ${kilobytes}
Depends: weft
Recommends: ca-certificates
Description: Caddy ${CADDY.version} as Weft's reverse proxy
 Weft runs this Caddy in a sandbox, as the reverse proxy for services that have
 a domain. It installs no systemd service and isn't in PATH. Unlike the original,
 it passes on request headers with _ or . in their names, and logs only a few.
 .
 The package also has weft-acme, which gets certificates by DNS-01 and
 TLS-ALPN-01 with the library lego.
`;

/** apt removes this package before Weft's. If that is going to refuse (packaging/debian/prerm), the domains must keep their Caddy. */
const PRERM = `#!/bin/sh
set -e

[ "$1" = remove ] || exit 0
case $(dpkg-query --show --showformat='\${db:Status-Want}' weft) in
  deinstall | purge)
    if systemctl is-active --quiet weft.service 2>/dev/null || { [ -f /var/lib/weft/lock ] && ! flock --nonblock /var/lib/weft/lock true; }; then
      /usr/bin/weft daemon --removal check >&2 || [ $? != 75 ]
    fi
    ;;
esac
`;

/**
 * Returns the name of the package in `output`.
 * @param caddy the folder of `caddyFor`
 */
export async function makeCaddyDeb(architecture: "amd64" | "arm64", caddy: string, output: string): Promise<string> {
  const root = join(output, "caddy-root");
  const [weft, documents] = [join(root, "usr/lib/weft"), join(root, "usr/share/doc/weft-caddy")];
  for (const folder of [join(weft, "bin"), join(weft, "build"), documents, join(root, "DEBIAN")]) mkdirSync(folder, { recursive: true });
  for (const name of PROGRAMS) copyFileSync(join(caddy, name), join(weft, "bin", name));
  const bytes = PROGRAMS.reduce((sum, name) => sum + statSync(join(caddy, name)).size, 0);
  writeFileSync(join(weft, "build/caddy.cdx.json"), billOfCaddy(caddy));
  symlinkSync("../../../lib/weft/build/caddy.cdx.json", join(documents, "caddy.cdx.json"));
  const introduction =
    "Caddy is licensed under the Apache License, Version 2.0. Weft has changed how it handles headers, files, hashes and QUIC.\n" +
    "Caddy and weft-acme contain the following modules.";
  writeFileSync(join(documents, "copyright"), `${introduction}\n\n${readFileSync(join(caddy, "LICENSES"), "utf8")}`);
  writeFileSync(join(root, "DEBIAN/control"), control(architecture, Math.ceil(bytes / 1024)));
  // If only Weft's package refused, this one would stay half installed, and block apt.
  copyFileSync(new URL("../packaging/debian/preinst", import.meta.url), join(root, "DEBIAN/preinst"));
  writeFileSync(join(root, "DEBIAN/prerm"), PRERM, { mode: 0o755 });
  await run(["chmod", "-R", "u=rwX,go=rX", root]);
  const name = `weft-caddy_${version}_${architecture}.deb`;
  await run(["dpkg-deb", "--root-owner-group", "-Zxz", "-z1", "--build", root, join(output, name)]);
  rmSync(root, { recursive: true });
  return name;
}
