// What no test runs of the pages on installing and upgrading.
import type { Omissions } from "./omission.ts";

export const INSTALLING: Omissions = {
  "docs/install.md": {
    notRun: [
      {
        reason: "test/nightly/installed.test.ts installs the packages",
        commands: [
          "apt install ./weft*.deb",
          "npm run package",
          "apt install ./build/packages/weft*.deb",
          "npm install --global ./weft-[0-9]*.tgz",
          "npm install --global ./weft-cli-VERSION.tgz",
        ],
      },
      {
        reason: "test/nightly/installed-managers.test.ts runs them",
        commands: ["npm install ./weft-VERSION.tgz", "pnpm add ./weft-VERSION.tgz", "yarn add ./weft-VERSION.tgz"],
      },
      {
        reason: "test/nightly/installed-managers-git.test.ts runs them",
        commands: [
          "npm config set allow-git=root --location=project",
          "npm install git+URL",
          "pnpm add --allow-build=weft@git+URL git+URL",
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
        reason: "test/support/stock/installations.ts runs them",
        commands: [
          "weft daemon --install",
          "ar p weft-caddy_*.deb data.tar.xz | tar -xJ -C /usr/local --strip-components=4 ./usr/lib/weft/bin",
          "docker load -i weft-image-*.tar.gz",
          "docker run --rm --entrypoint cat weft /usr/lib/weft/packaging/compose.yaml > weft.yaml",
          "docker compose -f weft.yaml up -d",
          "docker exec weft weft status --wait 1m",
          "npm uninstall --global weft",
          "weft daemon --uninstall --purge --yes",
          "docker compose -f weft.yaml down",
          "docker compose -f weft.yaml run --rm -T weft daemon --purge --yes",
        ],
      },
    ],
  },
  "docs/upgrade.md": {
    notRun: [
      {
        reason: "test/nightly/installed.test.ts installs the package over another",
        commands: ["apt install ./weft*_0.7.0_amd64.deb"],
      },
      {
        reason: "test/nightly/installed-upgrade.test.ts runs these steps",
        commands: [
          "systemctl stop weft.service weft.socket weft-docker.socket",
          "weft daemon --rollback",
          "apt install --allow-downgrades ./previous/weft*.deb",
          "systemctl start weft",
        ],
      },
    ],
  },
};
