// The package on the oldest Ubuntu that Weft supports.
// @needs stock:jammy
import { describe } from "vitest";
import { packageSteps } from "../support/stock/stock-package-steps.ts";
import { stockSystem } from "../support/stock/stock-systems.ts";

describe("jammy", () => packageSteps(() => stockSystem("jammy")));
