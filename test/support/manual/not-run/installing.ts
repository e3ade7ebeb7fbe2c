// What no test runs of the pages on installing and upgrading.
import type { Omissions } from "./omission.ts";

export const INSTALLING: Omissions = {
  "docs/install.md": {
    notRun: [
      {
        reason: "test/nightly/installed.test.ts installs the packages",
        commands: [
          "npm run package",
          "apt install ./build/packages/weft*.deb",
          "npm install --global ./weft-[0-9]*.tgz",
          "npm install --global ./weft-cli*.tgz",
          "weft daemon",
        ],
      },
      {
        reason: "test/nightly/installed-repository.test.ts runs them",
        commands: [
          "apt purge weft weft-caddy",
          "rm -f /etc/apt/sources.list.d/weft.sources /etc/apt/preferences.d/weft.pref /etc/apt/keyrings/weft.asc",
        ],
      },
      {
        reason: "`npm run oracle` starts the image",
        commands: [
          "docker load -i weft-image-*.tar.gz",
          "mkdir -p /var/lib/weft",
          "mount --bind /var/lib/weft /var/lib/weft && mount --make-shared /var/lib/weft",
          "docker run -d --name weft --network host --pid host --device /dev/net/tun \\\n  --cap-add NET_ADMIN --cap-add SYS_ADMIN --cap-add SYS_PTRACE \\\n  --security-opt systempaths=unconfined --security-opt apparmor=unconfined \\\n  -v /run/weft:/run/weft -v /var/lib/weft:/var/lib/weft:rshared weft:0.4.0",
          "docker exec weft weft network ls",
        ],
      },
    ],
  },
  "docs/upgrade.md": {
    notRun: [
      {
        reason: "test/nightly/installed.test.ts installs the package over another",
        commands: ["apt install ./weft*_0.4.0_amd64.deb"],
      },
    ],
  },
};
