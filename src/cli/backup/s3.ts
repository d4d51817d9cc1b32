/**
 * Backups in Amazon S3 or a compatible server. Objects travel in parts, which bounds the memory and each request's
 * time.
 * @module
 */
import { createHash, getFips } from "node:crypto";
import { open, stat, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { AwsClient } from "aws4fetch";
import { firstOf, sleep, unlessAborted } from "../../kernel/client/aborts.ts";
import { retryDelayMs } from "../../kernel/client/retry.ts";
import { hasCode, ViewstampError } from "../../kernel/protocol/errors.ts";
import { FILE_MODE } from "../../kernel/storage/file/calls.ts";
import { systemEnvironment } from "../../kernel/time/environment.ts";
import type { Arguments } from "../arguments.ts";
import { UsageError } from "../exit-codes.ts";
import type { OptionSpecs } from "../option-spec.ts";
import type { BackupStore } from "./store.ts";

/** S3 requires at least 5 MiB a part and allows 10,000 parts, so this size limits a backup to 78 GiB. */
const PART_BYTES = 8 * 1024 * 1024;
const REQUEST_TIMEOUT_MS = 120_000;
const MAX_RETRIES = 5;
/** Codes that deserve a retry although they can come with status 200, 400 or 409. */
const TRANSIENT_CODES = [
  "RequestTimeout",
  "IncompleteBody",
  "BadDigest",
  "OperationAborted",
  "InternalError",
  "ServiceUnavailable",
  "SlowDown",
];
/** Clean-up also runs after a signal, and must not delay the exit for long. */
const CLEAN_UP_TIMEOUT_MS = 5000;

export const s3Options: OptionSpecs = {
  "s3-endpoint": {
    type: "string",
    value: "URL",
    help: "the address of an S3-compatible server (default: AWS_ENDPOINT_URL, or Amazon S3)",
  },
  "s3-region": { type: "string", value: "NAME", help: "the bucket's region (default: AWS_REGION, or us-east-1)" },
};

export function isS3(location: string): boolean {
  return /^s3:\/\//i.test(location);
}

/** The store at `s3://BUCKET/PREFIX`. Sends no request. @throws {UsageError} */
export function s3StoreOf(location: string, args: Arguments): S3Store {
  const [bucket = "", ...folders] = location.slice("s3://".length).replace(/\/$/, "").split("/");
  // A URL parser would resolve "." and "..", and so address another object.
  if (!/^\w[\w.-]+$/.test(bucket) || folders.some((folder) => /^\.{0,2}$/.test(folder)))
    throw new UsageError(`${location} must have the form s3://BUCKET/PREFIX, without empty, "." or ".." parts`);
  const variable = (name: string): string => args.variables[name]?.trim() ?? "";
  const [accessKeyId, secretAccessKey] = [variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY")];
  if (accessKeyId === "" || secretAccessKey === "")
    throw new UsageError(`${location} needs a key; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY`);
  const sessionToken = variable("AWS_SESSION_TOKEN");
  const region = args.text("s3-region", variable("AWS_REGION") || variable("AWS_DEFAULT_REGION") || "us-east-1");
  const endpoint = args.text("s3-endpoint", variable("AWS_ENDPOINT_URL_S3") || variable("AWS_ENDPOINT_URL"));
  const keys = { accessKeyId, secretAccessKey, ...(sessionToken !== "" && { sessionToken }) };
  const client = new AwsClient({ ...keys, service: "s3", region });
  return new S3Store(client, bucketUrl(bucket, region, endpoint), bucket, folders);
}

/**
 * Compatible servers get the bucket in the path, and so does a bucket with a dot, which Amazon's certificate does not
 * cover.
 */
export function bucketUrl(bucket: string, region: string, endpoint: string): string {
  if (!/^[\w-]+$/.test(region)) throw new UsageError(`${JSON.stringify(region)} is not the name of a region`);
  const amazon = `s3.${region}.amazonaws.com${region.startsWith("cn-") ? ".cn" : ""}`;
  if (endpoint === "") return bucket.includes(".") ? `https://${amazon}/${bucket}` : `https://${bucket}.${amazon}`;
  // The message omits the value, which may contain a password.
  if (!/^https?:\/\/[^@?#]+$/.test(endpoint) || !URL.canParse(endpoint))
    throw new UsageError("the S3 endpoint must have the form https://HOST[:PORT], without a user name or a query");
  return `${endpoint.replace(/\/+$/, "")}/${bucket}`;
}

interface S3Request {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** The object's name under the prefix. Without one, the request is for the bucket. */
  readonly name?: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array<ArrayBuffer> | string;
}

interface S3Response {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Buffer;
}

export class S3Store implements BackupStore {
  readonly location: string;
  readonly id: string;
  readonly stagingDirectory: string = tmpdir();
  readonly #client: AwsClient;
  readonly #bucketUrl: string;
  /** Empty, or ends with a slash. */
  readonly #prefix: string;

  constructor(client: AwsClient, url: string, bucket: string, folders: readonly string[]) {
    this.location = `s3://${[bucket, ...folders].join("/")}`;
    this.id = [url, ...folders].join("/");
    this.#client = client;
    this.#bucketUrl = url;
    this.#prefix = folders.map((folder) => `${folder}/`).join("");
  }

  async list(prefix: string, signal: AbortSignal): Promise<string[]> {
    const names: string[] = [];
    const query: Record<string, string> = { "list-type": "2", prefix: this.#prefix + prefix };
    for (;;) {
      const xml = String((await this.#send({ method: "GET", query }, signal)).body);
      if (!xml.includes("<ListBucketResult")) throw this.#error("the answer is not an S3 listing; check the endpoint");
      names.push(...elementsIn(xml, "Key").map((key) => key.slice(this.#prefix.length)));
      const [next = ""] = elementsIn(xml, "NextContinuationToken");
      if (next === "" || next === query["continuation-token"]) return names;
      query["continuation-token"] = next;
    }
  }

  /**
   * Uploads the file and reads it back. An object that fails the comparison is deleted, or it would count as a backup.
   * One that cannot be read stays: S3 stores an object whole or not at all, and has checked its hashes.
   */
  async add(name: string, file: string, signal: AbortSignal): Promise<void> {
    const [sent, stored] = [createHash("sha256"), createHash("sha256")];
    const { size } = await stat(file);
    const parts = partsOf(file, (part) => sent.update(part));
    if (size > PART_BYTES) await this.#uploadParts(name, parts, signal);
    else for await (const body of parts) await this.#send({ method: "PUT", name, body }, signal);
    for await (const part of this.#read(name, signal)) stored.update(part);
    if (stored.digest("hex") === sent.digest("hex")) return;
    await this.#cleanUp({ method: "DELETE", name });
    throw this.#error(`${name} differs from the uploaded file`);
  }

  async remove(name: string, signal: AbortSignal): Promise<Error | undefined> {
    try {
      await this.#send({ method: "DELETE", name }, signal);
      return undefined;
    } catch (error) {
      if (hasCode(error, "StorageFailed") && error.data["isTransient"] === false) return error;
      throw error;
    }
  }

  download(name: string, file: string, signal: AbortSignal): Promise<void> {
    return writeFile(file, this.#read(name, signal), { mode: FILE_MODE });
  }

  async #uploadParts(name: string, parts: AsyncIterable<Uint8Array<ArrayBuffer>>, signal: AbortSignal): Promise<void> {
    const begun = await this.#send({ method: "POST", name, query: { uploads: "" } }, signal);
    const [uploadId = ""] = elementsIn(String(begun.body), "UploadId");
    try {
      const listed: string[] = [];
      for await (const body of parts) {
        const partNumber = String(listed.length + 1);
        const { headers } = await this.#send({ method: "PUT", name, query: { partNumber, uploadId }, body }, signal);
        listed.push(`<Part><PartNumber>${partNumber}</PartNumber><ETag>${headers.get("ETag")}</ETag></Part>`);
      }
      const body = `<CompleteMultipartUpload>${listed.join("")}</CompleteMultipartUpload>`;
      await this.#send({ method: "POST", name, query: { uploadId }, body }, signal);
    } catch (error) {
      await this.#cleanUp({ method: "DELETE", name, query: { uploadId } });
      throw error;
    }
  }

  async *#read(name: string, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    for (let offset = 0; ;) {
      const range = { Range: `bytes=${offset}-${offset + PART_BYTES - 1}` };
      const { headers, body } = await this.#send({ method: "GET", name, headers: range }, signal);
      yield body;
      offset += body.length;
      // A server that ignores ranges sends the whole object, without this header.
      const size = Number(headers.get("Content-Range")?.split("/")[1] ?? 0);
      if (body.length === 0 || !(offset < size)) return;
    }
  }

  /** Ignores failures, because the caller is already reporting one. */
  async #cleanUp(request: S3Request): Promise<void> {
    await this.#send(request, AbortSignal.timeout(CLEAN_UP_TIMEOUT_MS)).catch(() => {});
  }

  /** Repeats a request after a transient fault. */
  async #send(request: S3Request, signal: AbortSignal): Promise<S3Response> {
    for (let retries = 0; ; retries++) {
      const response = await this.#attempt(request, signal).catch((error: unknown) => {
        if (signal.aborted || retries === MAX_RETRIES) throw error;
      });
      if (response !== undefined) {
        const { status, body } = response;
        const isPost = request.method === "POST";
        // Completing an upload can fail after the server has sent status 200.
        if (status < 300 && !(isPost && body.includes("<Error>"))) return response;
        const [code = ""] = elementsIn(String(body), "Code");
        // An earlier attempt may have completed the upload. The read-back decides.
        if (isPost && retries > 0 && code === "NoSuchUpload") return response;
        const isTransient = status >= 500 || status === 408 || status === 429 || TRANSIENT_CODES.includes(code);
        if (!isTransient || retries === MAX_RETRIES)
          throw this.#error(`${describe(request)} got HTTP ${status}${reasonIn(String(body))}`, {
            data: { isTransient },
          });
      }
      await sleep(systemEnvironment, retryDelayMs(systemEnvironment, retries), signal);
    }
  }

  async #attempt(request: S3Request, signal: AbortSignal): Promise<S3Response> {
    const { method, name, query = {}, body } = request;
    const path = name === undefined ? "" : (this.#prefix + name).split("/").map(encodeURIComponent).join("/");
    const search = Object.entries(query).map(([key, value]) => `${key}=${encodeURIComponent(value)}`);
    const url = `${this.#bucketUrl}/${path}${search.length > 0 ? "?" : ""}${search.join("&")}`;
    const what = describe(request);
    // With the hash in the signature, the server refuses a body that was corrupted on the way.
    const hash = createHash("sha256").update(body ?? "");
    const headers: Record<string, string> = { ...request.headers, "X-Amz-Content-Sha256": hash.digest("hex") };
    // Object Lock requires a checksum, and this is the one that all compatible servers know. FIPS mode has no MD5.
    if (method === "PUT" && !getFips())
      headers["Content-MD5"] = createHash("md5")
        .update(body ?? "")
        .digest("base64");
    const limit = firstOf([signal]);
    const timer = setTimeout(() => limit.abort(), REQUEST_TIMEOUT_MS);
    try {
      // The signal goes to `fetch` itself. A temporary `Request` stops passing it on once it is garbage-collected.
      const signed = await this.#client.sign(url, { method, headers });
      const init = {
        method,
        headers: signed.headers,
        body: body ?? null,
        redirect: "manual",
        signal: limit.signal,
      } as const;
      const response = await fetch(signed.url, init);
      const content = await unlessAborted(response.arrayBuffer(), limit.signal);
      return { status: response.status, headers: response.headers, body: Buffer.from(content) };
    } catch (cause) {
      signal.throwIfAborted();
      if (limit.signal.aborted) throw this.#error(`${what} took longer than ${REQUEST_TIMEOUT_MS} ms`);
      throw this.#error(`${what} did not reach ${this.#bucketUrl}`, { cause });
    } finally {
      clearTimeout(timer);
      limit.release();
    }
  }

  #error(text: string, details?: ConstructorParameters<typeof ViewstampError>[2]): ViewstampError {
    return new ViewstampError("StorageFailed", `${this.location}: ${text}`, details);
  }
}

function describe({ method, name = "the listing" }: S3Request): string {
  return `${method} ${name}`;
}

async function* partsOf(file: string, onPart: (part: Uint8Array) => void): AsyncGenerator<Uint8Array<ArrayBuffer>> {
  const handle = await open(file);
  try {
    for (;;) {
      const { buffer, bytesRead } = await handle.read(new Uint8Array(PART_BYTES), 0, PART_BYTES, null);
      if (bytesRead === 0) return;
      onPart(buffer.subarray(0, bytesRead));
      yield buffer.subarray(0, bytesRead);
    }
  } finally {
    await handle.close();
  }
}

const ENTITIES: Readonly<Record<string, string>> = { amp: "&", lt: "<", gt: ">", quot: '"', apos: "'" };

/** The text of each element with this name. The elements that are read here have no attributes or children. */
function elementsIn(xml: string, element: string): string[] {
  return [...xml.matchAll(new RegExp(`<${element}>([^<]*)<`, "g"))].map(([, text = ""]) =>
    text.replace(/&(#?)(\w+);/g, (entity, isNumber: string, name: string) =>
      isNumber ? String.fromCodePoint(Number(`0${name}`)) : (ENTITIES[name] ?? entity),
    ),
  );
}

function reasonIn(xml: string): string {
  return [...elementsIn(xml, "Code"), ...elementsIn(xml, "Message")].map((text) => `: ${text.slice(0, 300)}`).join("");
}
