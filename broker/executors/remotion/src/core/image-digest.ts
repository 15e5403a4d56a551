/**
 * Chooses the digest that a runner announces for the image `name`. A registry's digest is preferred to the image's id,
 * because the id differs between Docker's classic image store and containerd's. An image can have several registry
 * digests, in any order, so the digest of the repository in `name` comes first.
 */
export function announcedDigest(
  name: string,
  { Id, RepoDigests }: { readonly Id: string; readonly RepoDigests?: readonly string[] | null },
): string {
  const [tagged = name, pinned] = name.split('@');
  const colon = tagged.lastIndexOf(':');
  const repository = colon > tagged.lastIndexOf('/') ? tagged.slice(0, colon) : tagged;
  const known = RepoDigests?.find((each) => each.startsWith(`${repository}@`)) ?? RepoDigests?.[0];
  return pinned ?? known?.split('@')[1] ?? Id;
}
