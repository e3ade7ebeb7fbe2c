// One way in which a new container would differ from the present one.

export interface Finding {
  /** Follows the service's name and a colon. */
  readonly what: string;
  /** "loss": a new container would lack a mount, a secret or a variable, or open a port. "unknown": Weft can't tell if there is one. */
  readonly kind: "loss" | "settings" | "unknown";
  /** The home folder with which the files would give the container's mount. Undefined: none would. */
  readonly home?: string | undefined;
}
