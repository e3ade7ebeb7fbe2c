// What no test runs of the README and the pages that a new user reads first.
import type { Omissions } from "./omission.ts";

export const START: Omissions = {
  "README.md": {
    notRun: [
      {
        reason: "test/nightly/installed.test.ts installs the package",
        commands: ["npm run package && apt install ./build/packages/weft*.deb"],
      },
      {
        reason: "test/nightly/installed-library.test.ts installs the tarball",
        commands: ["npm install ../weft/build/packages/weft-0.7.0.tgz"],
      },
      {
        reason: "test/nightly/demo.test.ts runs the demo, and the tests are what runs here",
        commands: ["npm run demo", "npm test"],
      },
      {
        reason: "test/e2e/journey.test.ts runs them beside Docker's containers",
        commands: ["weft observe on", "weft map", "weft connections --since 7d"],
      },
      {
        reason: "test/nightly/installed-readme.test.ts runs them on a project with a database",
        commands: ["weft project convert", "docker compose up -d --no-deps web"],
      },
    ],
  },
  "docs/tutorial.md": {
    notRun: [{ reason: "stock machines reach no mirror, and have the packages in apt's cache", commands: ["sudo apt update"] }],
    cannotRun: "test/nightly/journey-tutorial.test.ts runs the whole page, on the machines that it asks for",
  },
};
