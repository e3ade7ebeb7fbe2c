// Other plugins' fields in a CNI list, mostly from `bridge`, whose lists users convert for Weft: what to write instead.

const OWN_WORDS = "network, driver, subnets, ipv6, internal, options and socket";

type Fields = Readonly<Record<string, unknown>>;

/** What replaces a field in Weft's list. Undefined: nothing, because Weft doesn't need it. */
const REPLACEMENTS: Readonly<Record<string, (value: unknown) => string | undefined>> = {
  ipam: (value) => {
    // With the subnets alone, Weft would also assign the addresses that the list has left to other machines.
    if (/"range(Start|End)":/.test(JSON.stringify(value)))
      return '"network" with the name of one from `weft network create --subnet SUBNET --ip-range RANGE`';
    const subnets = subnetsIn(value);
    return subnets.length === 0 ? undefined : `"subnets": ${JSON.stringify(subnets)}`;
  },
  mtu: (value) => option("com.docker.network.driver.mtu", value),
  ipMasq: (value) => (value === false ? option("com.docker.network.bridge.enable_ip_masquerade", value) : undefined),
  bridge: () => undefined,
  delegate: () => undefined,
  isGateway: () => undefined,
  isDefaultGateway: () => undefined,
  forceAddress: () => undefined,
  hairpinMode: () => undefined,
  promiscMode: () => undefined,
};

const option = (name: string, value: unknown): string => `"options": { "${name}": "${String(value)}" }`;

/** The subnets of the plugin host-local, which may be in either of two places. */
function subnetsIn(ipam: unknown): string[] {
  if (typeof ipam !== "object" || ipam === null) return [];
  if (Array.isArray(ipam)) return ipam.flatMap(subnetsIn);
  const { subnet, ranges } = ipam as Fields;
  return [...(typeof subnet === "string" ? [subnet] : []), ...subnetsIn(ranges)];
}

/** The message that refuses these fields of the list. */
export function foreignFields(given: Fields, fields: readonly string[]): string {
  const known = fields.filter((field) => Object.hasOwn(REPLACEMENTS, field));
  const replaced = known.flatMap((field) => {
    const instead = REPLACEMENTS[field]!(given[field]);
    return instead === undefined ? [] : [{ field, instead }];
  });
  const dropped = known.filter((field) => !replaced.some((one) => one.field === field));
  const unknown = fields
    .filter((field) => !known.includes(field))
    .map((field) => `${JSON.stringify(field)}: ${JSON.stringify(given[field])}`);
  const advice = [
    ...replaced.map(({ field, instead }) => `use ${instead} instead of ${field}`),
    ...(dropped.length > 0 ? [`leave out ${dropped.join(", ")}, because Weft needs no such setting`] : []),
    ...(unknown.length > 0 ? [`Weft doesn't know ${unknown.join(", ")}`] : []),
  ];
  return `unsupported field${fields.length === 1 ? "" : "s"} ${fields.join(", ")}: ${advice.join("; ")}. Apart from CNI's own fields, Weft supports ${OWN_WORDS}`;
}
