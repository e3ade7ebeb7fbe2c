// Other projects' packages that the examples of docs/api.md use. They are installed under build/partners.
import { join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { debianPackages } from "../../../scripts/setup.ts";
import { ROOT, run } from "../../../scripts/steps.mjs";
import { npmPackages } from "./npm-packages.ts";

const TESTCONTAINERS = "testcontainers@12.2.4";

/** Returns the folder of the package testcontainers. */
export async function testcontainersFolder(): Promise<string> {
  const folder = await npmPackages(TESTCONTAINERS, [TESTCONTAINERS]);
  return join(folder, "node_modules/testcontainers");
}

/** Returns a folder for PYTHONPATH with the requirements of examples/api/python. */
export async function pythonGrpcFolder(): Promise<string> {
  await debianPackages({ "python3-pip": null });
  return await makeOnce(join(ROOT, "build/partners/python-grpc"), (made) =>
    run(["/usr/bin/python3", "-m", "pip", "install", "--target", made, "-r", join(ROOT, "examples/api/python/requirements.txt")]),
  );
}
