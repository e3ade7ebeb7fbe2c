// How many workers the data path has in tests: as on a host with two CPUs, however many the machine has.
// WEFT_TEST_WORKERS=2 runs them with two.
export const WORKERS = Number(process.env.WEFT_TEST_WORKERS ?? 1);
