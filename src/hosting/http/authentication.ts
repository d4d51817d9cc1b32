/**
 * The credential of an HTTP request. It is read from the `Authorization` header only, because URLs end up in logs.
 * @module
 */
import type { Principal } from "../../kernel/auth/credentials.ts";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import type { HttpRequest } from "../../kernel/protocol/http.ts";
import type { HttpNode } from "../../kernel/replica/monitor.ts";

const NO_CREDENTIAL =
  'this route requires a credential: issue one with "viewstamp credential" and send it as "Authorization: Bearer CREDENTIAL"';

/**
 * Resolves to the caller, or to `undefined` if the node admits the request without a credential.
 * @throws {ViewstampError} `Unauthorized`
 */
export async function authenticate(
  node: HttpNode,
  request: Pick<HttpRequest, "headers">,
): Promise<Principal | undefined> {
  const { security, environment } = node;
  const header = request.headers.get("Authorization");
  if (security === undefined || (header === null && security.allowAnonymous)) return undefined;
  try {
    const [, credential] = /^Bearer +(\S+)$/i.exec(header ?? "") ?? [];
    if (credential === undefined) throw new ViewstampError("Unauthorized", NO_CREDENTIAL);
    return await security.verify(credential, environment.wallNow());
  } catch (error) {
    node.refused("UNAUTHORIZED");
    throw error;
  }
}
