/**
 * The longer descriptions of the OpenAPI document. They are the reference for single routes, so the manual does not
 * repeat them.
 * @module
 */

import { MAX_BATCH } from "../../../services/jobs/machine/limits.ts";

export const OVERVIEW: string = [
  "Keys, locks, jobs and machine calls. Any node serves any request. An unknown query parameter or JSON field is an error.",
  "Each success has the cluster's id in the header Viewstamp-Cluster. With `Accept: */*;cluster=ID`, a node of another " +
    "cluster answers 409 Misdirected. A success from the primary has the header `Viewstamp-Primary: true`, and further " +
    "requests to that node are faster.",
  "A request counts against maxClients until its response ends. A body or a response may not stall for longer than " +
    "idleTimeoutMs. An HTTP/1.0 request that stores its body needs Content-Length, also for an empty body. The URL and " +
    "the headers together may have 16 KiB; a longer request gets 431 with an empty body.",
].join("\n\n");

const LARGE_VALUES =
  "The body may have up to 32 MiB. The node holds a large value both as text and as objects, within an eighth of its " +
  "heap limit. Text of 10 MiB therefore needs a heap of 256 MiB, and many small objects need several times that.";
const PAGES =
  "While the answer has a next, repeat the call with that as after. Do so even if the call found nothing, because one " +
  "call looks at only some of the queue's jobs.";
const SERIES =
  `${PAGES} If the calls are less than ten minutes apart, they change only jobs that were in the state at the first ` +
  "call.";
const BULK = `One call changes up to ${MAX_BATCH} jobs, and answers how many it changed.`;
const BY_NAME = "The body is the queue's name, as a JSON string.";
const LEASE_ENDED = "The answer is 404 LockLost once the lease has expired, was stolen or was released.";

/** By `operationId`. */
export const DESCRIPTIONS: Readonly<Record<string, string>> = {
  listKeys: "The listing leaves out the keys that the caller may not read.",
  getKey:
    "The body is the value, as text or as bytes. A missing key gives 404 NotFound. If the key's version is in " +
    "If-None-Match, the answer is 304.",
  putKey:
    "The body is stored as bytes if Content-Type is application/octet-stream, and otherwise as text, which must be " +
    'UTF-8. With If-Match: "0" the key must not exist. If the key has a TTL or a lease, a conditional write must give ' +
    "ttlMs, lease or keep, or it gets 400. Any other write without lease detaches the key from its lease.",
  deleteKey: "deleted is false if the key did not exist.",
  watchKeys:
    "The caller needs the right to read the whole prefix. The events snapshot and changes carry the batches of " +
    "kv.watch, and their id is their version. A change without value is a delete. A comment line may also carry a " +
    "newer id. An error event has code and message, and ends the stream, for example after the node could not reach " +
    "the cluster for 10 seconds. An EventSource gives up at a 503, so a request with Accept: text/event-stream gets a " +
    "200 with retry: and an error event instead.",
  listLocks:
    "Entries are sorted by name, and then in queue order. The listing leaves out the names that the caller may not " +
    "read. cached is true if the holder has the lock cached, and so might not be using it. An entry with permits " +
    "belongs to a semaphore, which sorts under -semaphore/NAME. An entry with availableInMs belongs to a holder whose " +
    "session has expired, and whose lock delay lasts this much longer.",
  acquireLock:
    "The request joins the same queue as WebSocket clients, and leaves it if the caller disconnects or its credential " +
    "expires. The answer is 409 LockUnavailable if the lock is not granted within waitMs. With a waitMs of 0 the " +
    "request does not queue, but waits for up to 2 seconds if a client has the lock cached. A grant that had to wait " +
    "has the header Viewstamp-Waited: true. Retries under one Idempotency-Key share one place in the queue, and when " +
    "the waitMs of one of them is up, the wait ends for all. steal works only in exclusive mode.",
  stealLock:
    "The caller needs the admin right. The next waiter gets the lock. stolen is false if no holder has the token.",
  createLease:
    "The caller needs the right to write some key. A lease may have any number of keys. At maxSessions leases, the " +
    "answer is 507 QuotaExceeded.",
  renewLease: `A renewal takes no body, so it cannot change ttlMs. It is always safe to repeat. ${LEASE_ENDED}`,
  releaseLease: LEASE_ENDED,
  commit: `A failed check gives 200 with done: false. Keys cannot be ephemeral. ${LARGE_VALUES}`,
  addJob: `With an id or an Idempotency-Key, the request is safe to repeat. A date needs a time zone. ${LARGE_VALUES}`,
  putSchedule: "The request is safe to repeat, and ignores Idempotency-Key.",
  watchJob:
    "The caller needs the right to read the queue, and an unknown job gives 404. Each job event has the job without " +
    "heldBy and large data. The first event comes at once, and a short-lived state may be skipped. The event with the " +
    "finished job has the whole result and the id end, and ends the stream. A request with Last-Event-ID: end gets " +
    "204, which stops an EventSource. If the stream ends sooner, repeat the request on any node. Comment lines and " +
    "error events are those of watchKeys.",
  readStream:
    "The caller needs the right to read the queue. The events are those of jobs.read, and have no name. The stream " +
    "resumes after the position in Last-Event-ID, or else in after, and ends as that of watchJob does. The answer is " +
    "404 JobNotFound if there is no such job, and 409 JobDataDropped if its stream is no longer retained.",
  jobs_addMany: `at is in milliseconds since the epoch. ${LARGE_VALUES}`,
  jobs_send: LARGE_VALUES,
  jobs_retryAll: BULK,
  jobs_cancelAll: BULK,
  jobs_prune: BULK,
  jobs_retryMatching: SERIES,
  jobs_cancelMatching: SERIES,
  jobs_pruneBatch: SERIES,
  jobs_pause: BY_NAME,
  jobs_resume: BY_NAME,
  jobs_counts: BY_NAME,
  jobs_queue: BY_NAME,
  jobs_list: PAGES,
  callMachine:
    "The body is the input as JSON, whatever the Content-Type, and an empty body is undefined. A MachineError gives " +
    "409 with the machine's code and data, and refused: true. If the machine's client.errorOf turns it into another " +
    "error, that error is sent. A command runs in a session that ends with the command, so an ephemeral key is gone at " +
    "once, and locks/acquire, locks/acquireAll and viewstampJobs/work are refused. The handler gets the credential's " +
    "subject as ctx.subject. A caller whom the call's allow does not admit gets 403 with the code NotAllowed. " +
    "A retry under the same Idempotency-Key must name the same subject. A fencing token in the " +
    'input is a bigint, such as {"$bigint":"1048576"}.',
  batch:
    "The body may have up to 1 MiB. The calls run independently, under the request's credential. Once the replies have " +
    "4 MiB, or the node is short of memory, a read is answered with deferred: true. Send that read again, in a smaller " +
    "batch or alone.",
};
