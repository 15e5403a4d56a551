/** Reads a bucket's endpoint, region and credentials. */
import { readSettingsFile } from '@reelhost/daemon/fs/settings-file';

export interface BucketCredentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  /** Set for temporary credentials. A signed URL expires when they do. */
  readonly sessionToken?: string;
}

export interface BucketOptions extends BucketCredentials {
  /** For example `https://s3.eu-central-1.amazonaws.com`. The bucket becomes the first segment of the path. */
  readonly endpoint: string;
  readonly bucket: string;
  /** Default: the region in an Amazon endpoint, otherwise `auto`. */
  readonly region?: string;
  /** Returns renewed credentials. It is called for each signature; if it throws, the last ones stay in use. */
  readonly renew?: () => BucketCredentials;
  /** Time limit of one request, default 30,000. A copy gets twenty times as long. */
  readonly timeoutMs?: number;
}

/** The region in one of Amazon's host names. */
export function amazonRegion(endpoint: string): string | undefined {
  return /[.-]([a-z]{2}(?:-[a-z]{1,20}){1,2}-\d)\.(?:vpce\.)?amazonaws\.com(?:\.cn)?$/.exec(
    new URL(endpoint).hostname,
  )?.[1];
}

/** The region to sign for if none is given. */
export function defaultRegion(endpoint: string): string {
  return amazonRegion(endpoint) ?? (new URL(endpoint).hostname === 's3.amazonaws.com' ? 'us-east-1' : 'auto');
}

/**
 * Builds a bucket's options from a URL such as `https://s3.example.com/bucket` and the usual AWS environment variables.
 * @param credentialsFile a file to read the credentials from, instead of the environment; it may change at any time
 * @throws Error that says which setting is missing or malformed
 */
export function bucketOptions(url: string, env: NodeJS.ProcessEnv, credentialsFile?: string): BucketOptions {
  const bucket = /^https?:/i.test(url) && URL.canParse(url) && /^\/([^/]+)\/?$/.exec(new URL(url).pathname)?.[1];
  if (!bucket) {
    throw new Error(
      'a bucket has the form https://s3.example.com/bucket, at Amazon https://s3.REGION.amazonaws.com/bucket',
    );
  }
  const endpoint = new URL(url).origin;
  // Prefer the region in the endpoint, because on a machine in AWS, AWS_REGION names that machine's region, which need
  // not be the bucket's.
  const region = amazonRegion(endpoint) || env['AWS_REGION'] || env['AWS_DEFAULT_REGION'] || defaultRegion(endpoint);
  const place = { endpoint, bucket: decodeURIComponent(bucket), region };
  if (credentialsFile !== undefined) {
    const renew = (): BucketCredentials => readCredentials(credentialsFile);
    return { ...place, ...renew(), renew };
  }
  const credentials = credentialsOf(env['AWS_ACCESS_KEY_ID'], env['AWS_SECRET_ACCESS_KEY'], env['AWS_SESSION_TOKEN']);
  if (credentials === undefined)
    throw new Error('the bucket needs its keys in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY');
  return { ...place, ...credentials };
}

function readCredentials(file: string): BucketCredentials {
  const text = readSettingsFile(file).trim();
  try {
    const { AccessKeyId, SecretAccessKey, SessionToken } = JSON.parse(text);
    const credentials = credentialsOf(AccessKeyId, SecretAccessKey, SessionToken);
    if (credentials !== undefined) return credentials;
  } catch {
    // Discard the JSON parser's error, because its message could quote the secret key.
  }
  throw new Error(
    `${file} must be JSON with AccessKeyId and SecretAccessKey, as "aws configure export-credentials" prints it`,
  );
}

function credentialsOf(
  accessKeyId: unknown,
  secretAccessKey: unknown,
  sessionToken: unknown,
): BucketCredentials | undefined {
  const isText = (value: unknown): value is string => typeof value === 'string' && value !== '';
  if (!isText(accessKeyId) || !isText(secretAccessKey)) return undefined;
  return { accessKeyId, secretAccessKey, ...(isText(sessionToken) && { sessionToken }) };
}
