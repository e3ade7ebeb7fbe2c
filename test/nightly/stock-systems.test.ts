// The package on stock Debian. stock-ubuntu.test.ts has Ubuntu, which comes from another archive.
// @needs stock:bookworm stock:trixie
import { describe } from "vitest";
import { packageSteps } from "../support/stock/stock-package-steps.ts";
import { stockSystem } from "../support/stock/stock-systems.ts";

describe("bookworm", () => packageSteps(() => stockSystem("bookworm")));
describe("trixie", () => packageSteps(() => stockSystem("trixie")));
