// The keys of all networks' options, for the container engines' plugins, which only know drivers through the controller.
export { DRIVER_OPTION_KEYS } from "../../drivers/option-keys.ts";
