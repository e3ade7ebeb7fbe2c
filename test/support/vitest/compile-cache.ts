// Node strips the types of src and compiles it once for all workers and runs, instead of once for each. Programs that tests start don't
// inherit this cache.
import { enableCompileCache, flushCompileCache } from "node:module";
import { join } from "node:path";
import { afterAll } from "vitest";
import { ROOT } from "../../../scripts/steps.mjs";

enableCompileCache(join(ROOT, "build/compile-cache"));
// Node would wait for the end of the process.
afterAll(() => flushCompileCache());
