export { semaphoreName } from "../machine/names.ts";
