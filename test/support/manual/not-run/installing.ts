// What no test runs of the pages on installing and upgrading.
import type { Omissions } from "./omission.ts";

export const INSTALLING: Omissions = {
  "docs/install.md": {
    notRun: [
      {
        reason: "test/nightly/installed.test.ts installs the packages, and demo.test.ts runs the demo",
        commands: [
          "npm run package",
          "apt install ./build/packages/weft*.deb",
          "npm install --global build/packages/weft-[0-9]*.tgz",
          "npm install --global build/packages/weft-cli-*.tgz",
          "weft daemon",
          "npm run build",
          "npm run demo",
        ],
      },
      {
        reason: "`npm run oracle` starts the image",
        commands: [
          "docker load -i build/packages/weft-image-*.tar.gz",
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
