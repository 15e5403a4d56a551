/**
 * Chooses the digest that a runner announces for the image `name`. Only a registry's digest is the same in every image
 * store: an id is the configuration's digest in Docker's classic store and the manifest's in containerd's. One image
 * can have several registry digests, in any order, so the one for the repository in `name` is preferred.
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
