// The options of overlay networks.
import { VNI_MAX } from "../../../wasm/shared/protocol.ts";
import { invalidArgument } from "../../base/errors.ts";
import { ENCRYPTED_OPTION } from "../../records/encryption.ts";
import { boolean, COMMON_OPTIONS, type OptionValues, optionOf, PORTS_MASQUERADE, readOptions } from "../options.ts";

export const VNI_KEY = "com.docker.network.driver.overlay.vxlanid_list";

/** VNI 0 is valid (RFC 7348 section 5), but other implementations don't use it. */
const VNI_MIN = 1;
/** The lowest VNI that the driver chooses, as in Docker. Lower ones are left to physical switches. */
export const VNI_AUTOMATIC_MIN = 4096;

/** Docker's option has no value: `--opt encrypted`. */
export const ENCRYPTION = optionOf(ENCRYPTED_OPTION, false, (text, key) => text === "" || boolean(text, key));

export const OVERLAY_OPTIONS = {
  ...COMMON_OPTIONS,
  vnis: optionOf<readonly number[]>(VNI_KEY, [], readVnis),
  encrypted: ENCRYPTION,
  masqueradesClients: PORTS_MASQUERADE,
} as const;

export const readOverlayOptions = (given: Readonly<Record<string, string>>): OptionValues<typeof OVERLAY_OPTIONS> =>
  readOptions("overlay", OVERLAY_OPTIONS, given);

function readVnis(text: string, key: string): number[] {
  const vnis = text.split(",").map((part) => {
    const vni = /^\s*\d{1,9}\s*$/.test(part) ? Number(part) : Number.NaN;
    if (!(vni >= VNI_MIN && vni <= VNI_MAX)) {
      throw invalidArgument(
        `invalid VXLAN network identifier ${JSON.stringify(part)} in ${key}: use numbers from ${VNI_MIN} to ${VNI_MAX}`,
      );
    }
    return vni;
  });
  if (new Set(vnis).size !== vnis.length)
    throw invalidArgument(`invalid value ${text} for ${key}: it contains a VXLAN network identifier twice`);
  return vnis;
}
