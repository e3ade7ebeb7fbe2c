// docs/configuration.md has a table of all settings that is made here from src/config/schema.ts. After a change there, update it with
// `npm test -- test/unit/config/docs.test.ts -u`.
import { it } from "vitest";
import { SETTINGS } from "../../../src/config/schema.ts";
import { code, expectSections, table } from "../../support/manual/made-sections.ts";

it("has all settings with their defaults", () => {
  const rows = SETTINGS.map(({ path, doc, defaultText }) => [code(path), defaultText, doc]);
  return expectSections("docs/configuration.md", "src/config/schema.ts", "test/unit/config/docs.test.ts", {
    settings: table(["setting", "default", "meaning"], rows),
  });
});
