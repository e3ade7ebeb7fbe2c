// Loaded before a program of Node's: its date is WEFT_TEST_CLOCK_BEHIND_MS behind the machine's.
const BEHIND_MS = Number(process.env.WEFT_TEST_CLOCK_BEHIND_MS);
const RealDate = Date;
const nowMs = () => RealDate.now() - BEHIND_MS;

globalThis.Date = class extends RealDate {
  /** @param {[]} values */
  constructor(...values) {
    super(...(values.length === 0 ? /** @type {[]} */ (/** @type {unknown} */ ([nowMs()])) : values));
  }
  static now() {
    return nowMs();
  }
};
