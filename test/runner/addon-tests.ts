// Runs the tests under `#[cfg(test)]` in native/. The `bench` profile reuses the crates compiled by the build. The flags avoid optimising
// our own code, which makes `cargo test --release` take 20 s.
import { run, StepError } from "../../scripts/steps.mjs";
import type { Tally } from "./tally.ts";

export async function testAddon(tally: Tally): Promise<void> {
  const place = ["--manifest-path", "native/Cargo.toml", "--target-dir", "native/target"];
  const flags = ["-C", "opt-level=0", "-C", "debug-assertions=on"];
  const build = ["cargo", "rustc", "--quiet", "--locked", "--profile", "bench", "--lib", "--message-format", "json-render-diagnostics"];
  await tally.check("tests of the addon's parts", async () => {
    const program = /"executable":"([^"]+)"/.exec(await run([...build, ...place, "--", ...flags]))?.[1];
    if (program === undefined) throw new StepError("cargo has built no program of the addon's tests");
    await run([program]);
  });
}
