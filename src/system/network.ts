// What differs between the systems on the way to other machines.
import { IS_LINUX, IS_MACOS } from "./name.ts";

/** macOS and Windows give Wi-Fi a random MAC address under an ordinary name, so MAC addresses don't identify the machine there. */
export const HAS_LASTING_MACS: boolean = IS_LINUX;

/** Ends the advice for EHOSTUNREACH. Since macOS 15, that is also the error for an app without the permission. */
export const LOCAL_NETWORK_ADVICE: string = IS_MACOS
  ? ". On macOS, the app that started Weft, such as your terminal or editor, also needs the Local Network permission: allow it in System Settings > Privacy & Security > Local Network"
  : "";
