/**
 * The services that a client may call, whichever machines it lists.
 * @module
 */
import type { ClientService } from "../../kernel/client/service.ts";
import { COMMIT_SERVICE } from "../commit/service.ts";
import { JOB_SERVICE } from "../jobs/client/service.ts";
import { KV_SERVICE } from "../kv/client/service.ts";
import { LOCK_SERVICE } from "../locks/client/service.ts";

export const CLIENT_SERVICES: readonly ClientService[] = [LOCK_SERVICE, KV_SERVICE, JOB_SERVICE, COMMIT_SERVICE];
