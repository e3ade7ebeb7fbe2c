// Node preloads this for the scripts of package.json and for .ci/run. They are TypeScript, which a Node that can't run it would answer
// with a stack trace.
"use strict";
require("../bin/node-version.cjs").exitIfOld();

if (!process.features.typescript) {
  const remedy = "install the one from https://nodejs.org/en/download, and don't pass --no-strip-types";
  console.error(`weft: ${process.execPath} is a Node without type stripping, which Weft's scripts need: ${remedy}`);
  process.exit(1);
}
