// What DHCPv4's servers and clients have in common (RFC 2131): the layout of a message, and its options.
//
//   0  op · htype · hlen · hops      16  yiaddr, the assigned address           236  magic cookie
//   4  xid                           20  siaddr                                 240  options: code · length · data
//   8  secs · flags                  24  giaddr, a relay agent's
//   12 ciaddr, the client's own      28  chaddr, its MAC; then sname and file

export const CHADDR_AT = 28;
export const SNAME_AT = 44;
const FILE_AT = 108;
export const COOKIE_AT = 236;
export const OPTIONS_AT = 240;
export const COOKIE = 0x63825363;
export const FLAG_BROADCAST = 0x8000;
/** Some drop shorter messages (RFC 1542 section 2.1). */
export const MESSAGE_BYTES_MIN = 300;

export const TYPE = { DISCOVER: 1, OFFER: 2, REQUEST: 3, DECLINE: 4, ACK: 5, NAK: 6, RELEASE: 7, INFORM: 8 } as const;

/** RFC 2132; 80: RFC 4039; 119: RFC 3397; 121: RFC 3442 */
export const OPTION = {
  PAD: 0,
  SUBNET_MASK: 1,
  ROUTER: 3,
  DNS_SERVER: 6,
  HOSTNAME: 12,
  DOMAIN: 15,
  MTU: 26,
  REQUESTED_ADDRESS: 50,
  LEASE_TIME: 51,
  OVERLOAD: 52,
  MESSAGE_TYPE: 53,
  SERVER: 54,
  REQUESTED_OPTIONS: 55,
  REASON: 56,
  PACKET_BYTES: 57,
  RENEWAL_TIME: 58,
  REBINDING_TIME: 59,
  CLIENT: 61,
  RAPID_COMMIT: 80,
  SEARCH: 119,
  ROUTES: 121,
  END: 255,
} as const;

/** Null: it isn't a message of DHCP. */
export function optionsOf(message: Buffer): Map<number, Buffer> | null {
  if (message.length < OPTIONS_AT || message.readUInt32BE(COOKIE_AT) !== COOKIE) return null;
  const options = new Map<number, Buffer>();
  readOptions(message.subarray(OPTIONS_AT), options);
  const overload = options.get(OPTION.OVERLOAD)?.[0] ?? 0;
  if (overload & 1) readOptions(message.subarray(FILE_AT, COOKIE_AT), options);
  if (overload & 2) readOptions(message.subarray(SNAME_AT, FILE_AT), options);
  return options;
}

/** Stops at a truncated option. If an option occurs several times, its parts are joined (RFC 3396). */
function readOptions(field: Buffer, options: Map<number, Buffer>): void {
  for (let at = 0; at < field.length && field[at] !== OPTION.END;) {
    const code = field[at++]!;
    if (code === OPTION.PAD) continue;
    const end = at + 1 + (field[at] ?? field.length);
    if (end > field.length) return;
    const data = field.subarray(at + 1, end);
    const before = options.get(code);
    options.set(code, before === undefined ? data : Buffer.concat([before, data]));
    at = end;
  }
}
