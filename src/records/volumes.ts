// What the name of a Docker volume tells.

/** Docker names an anonymous volume with a random id. */
export const isAnonymous = ({ Name = "" }: { readonly Name?: string }): boolean => /^[0-9a-f]{64}$/.test(Name);
