/**
 * The parts of `jose` that verify a credential. A dynamic import of `jose` itself would keep all of it in a bundle.
 * @module
 */
export { compactVerify, errors, jwtVerify } from "jose";
