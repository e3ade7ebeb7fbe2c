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
        reason: "test/nightly/demo.test.ts runs the demo, and the tests are what runs here",
        commands: ["npm run demo", "npm test"],
      },
    ],
  },
};
