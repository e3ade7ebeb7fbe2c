// Runs for each file of unit tests. A hook in a module that files share would run only for the first of them.
import * as fc from "fast-check";
import { afterAll } from "vitest";
import { removeFolders } from "../folders.ts";

// `npm run nightly` draws another seed.
fc.configureGlobal({ seed: Number(process.env.WEFT_FUZZ_SEED ?? 1) });
afterAll(removeFolders);
