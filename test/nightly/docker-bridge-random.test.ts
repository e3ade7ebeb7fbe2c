// Compares Weft with Docker's bridge on random Compose files. WEFT_FUZZ_SEED chooses others.
import { compareWithBridge } from "../support/differential/compare.ts";
import { randomCases } from "../support/differential/random-cases.ts";

compareWithBridge(randomCases(Number(process.env.WEFT_FUZZ_SEED ?? 1), 8));
