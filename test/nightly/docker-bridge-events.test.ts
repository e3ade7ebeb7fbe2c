// Compares Weft with Docker's bridge on the cases of test/fixtures/compose/events.yml.
import { compareWithBridge } from "../support/differential/compare.ts";
import { casesOf } from "../support/differential/corpus.ts";

compareWithBridge(casesOf("events"));
