import { open } from "../../../mod.ts";

await open();
