// The jobs of the slow suite. A job is one run of vitest: a file of test/nightly, or one of which the gate only runs a sample. The deep run
// adds variants, which repeat tests with larger numbers, with the newest versions of other programs, and with several workers.
import { StepError } from "../../scripts/steps.mjs";
import { AREAS, areasOf, shortName } from "./areas.ts";
import { sourcesOf, testFiles } from "./imports.ts";

export interface Job {
  /** "docker-life", or for a variant "newest/nightly/docker-life" */
  name: string;
  /** "" for the files of test/nightly as they are */
  variant: string;
  /** below ROOT */
  file: string;
  env: Readonly<Record<string, string>>;
}

/** The sizes of the deep run. The environment overrides them. In brackets: the size in other runs. */
export const DEEP_SIZES = {
  WEFT_FUZZ: "10000000", // inputs of each fuzz test (100,000; 30,000 in the gate)
  WEFT_PROPERTY_RUNS: "10000", // runs of each property (the test's own number)
  WEFT_SIMULATIONS: "500", // clusters with random steps (1)
  WEFT_ROTATION_S: "60", // seconds of changing keys under load (5)
  WEFT_KILLS: "20", // daemons killed under load (1 to 4)
  WEFT_DATAGRAMS: "10000000", // datagrams whose order is checked (200,000)
  WEFT_CHANGES: "10000", // changes that forbid a connection (1,000; 10 in the gate)
  WEFT_RESTARTS: "100", // kills and replacements of a daemon with routes (10)
  WEFT_PATH_CHANGES: "20", // changes from a relay to the direct path under load (5)
  WEFT_NAMES: "5000", // allowed names that a program looks up and visits, twice (1,000)
  WEFT_TEST_FOCUS: "Netpol", // Kubernetes' own tests of policies (ten of them)
  WEFT_SOAK_S: "1800", // seconds of random events on a host with Docker (60)
  WEFT_LOSS_S: "600", // seconds of pings over links that drop plain packets (60)
};

const VARIANTS: readonly { name: string; files: RegExp; env?: Record<string, string> }[] = [
  { name: "large", files: /^test\/(datapath|fuzz|kernel\/datapath|property|sim|unit\/wasm|vectors)\/|^test\/e2e\/acknowledged/ },
  {
    name: "newest",
    files:
      /^test\/(e2e|nightly)\/(podman|docker-|kubernetes-node|etcd-|cluster-(store|managed-etcd)|rootless|gvproxy|machine)|^test\/unit\/(store\/etcd\/etcd|cluster\/managed-etcd\/reconciler)\./,
    env: { WEFT_PARTNERS: "newest" },
  },
  { name: "moby", files: /^test\/nightly\/(docker-(plugin\.|life\.|calls\.|bridge-)|oracle\.)/, env: { WEFT_TEST_DOCKER: "moby" } },
  // Tests of state that workers share. By default, there is one worker for two CPUs.
  ...["2", "4"].map((count) => ({
    name: `workers-${count}`,
    files: /^test\/(e2e|nightly)\/(datapath|flow-order|two-hosts|encrypted|esp-|service|mesh|macvlan|machines|path-mtu|replaced|crash)/,
    env: { WEFT_TEST_WORKERS: count },
  })),
];

/** The comparisons with Docker have their variants in every run. */
const WITH_EVERY_DOCKER = /^test\/nightly\/(docker-bridge-|oracle\.)/;

/** Reports whether the gate leaves out some of the file's cases. */
const isSampled = (file: string) => sourcesOf(file).has("test/support/sample.ts");

const nameOf = (variant: string, file: string) => `${variant}/${file.slice("test/".length, -".test.ts".length)}`;

export function allJobs(deep: boolean): Job[] {
  const files = testFiles();
  const plain = files
    .filter((file) => file.startsWith("test/nightly/"))
    .map((file) => ({ name: shortName(file), variant: "", file, env: {} }));
  const whole = files.filter(isSampled).map((file) => ({ name: nameOf("whole", file), variant: "whole", file, env: {} }));
  const variants = VARIANTS.flatMap(({ name, files: pattern, env = {} }) =>
    files
      .filter((file) => pattern.test(file) && (deep || WITH_EVERY_DOCKER.test(file)))
      .map((file) => ({
        name: nameOf(name, file),
        variant: name,
        file,
        env,
      })),
  );
  return [...plain, ...whole, ...variants];
}

/**
 * Returns the jobs that any of the words selects; all of them if there is no word.
 * @param words areas, variants, names of jobs, or paths of files
 */
export function selected(jobs: readonly Job[], words: readonly string[]) {
  const selects = (word: string, job: Job) => [job.name, job.variant, job.file, ...areasOf(job.file)].includes(word);
  for (const word of words) {
    if (word !== "" && jobs.some((job) => selects(word, job))) continue;
    const variants = [...new Set(jobs.map(({ variant }) => variant))].filter((variant) => variant !== "");
    const choices = [...Object.keys(AREAS), ...variants].join(", ");
    throw new StepError(`"${word}" selects no test: give a file of test/nightly, with or without its path, or one of ${choices}`);
  }
  return jobs.filter((job) => words.length === 0 || words.some((word) => selects(word, job)));
}

/**
 * These start dozens of daemons or many clients, keep up a rate of packets, run a daemon on an emulated CPU, or need Docker to answer a
 * starting daemon within a second. Beside other tests, all would miss their deadlines.
 */
const ALONE = [
  "acknowledged",
  "cluster-fifty",
  "connections",
  "docker-dns-outage",
  "fast-path",
  "installed-slips",
  "laptop",
  "mesh-faults",
  "old-kernel",
  "relay-change",
  "sleep-protocols",
];

/** Reports whether a job needs the machine for itself. */
export const runsAlone = ({ file }: Job) => ALONE.includes(shortName(file));
