/**
 * Describes the valibot schemas of commands and routes for OpenAPI 3.0. Checks that span several fields are left out.
 * @module
 */
import { type JsonSchema, toJsonSchema } from "@valibot/to-json-schema";
import type { GenericSchema } from "valibot";

export type Json = Readonly<Record<string, unknown>>;

export const ANY_VALUE: Json = {
  description:
    "Any JSON. An object whose only property is $bytes, $bigint, $undefined, $number, $date, $map, $set or $object stands for a value that JSON lacks.",
};

/** `hidden` names the fields that only this package's clients set. */
export function jsonSchemaOf(schema: unknown, hidden: readonly string[] = []): Json {
  // The only patterns are those of cursors, whose form is private.
  const ignoreActions = ["check", "excludes", "regex", "safe_integer"];
  return asReleased(toJsonSchema(schema as GenericSchema, { target: "openapi-3.0", ignoreActions }), hidden);
}

/** The types and parameters of generated clients follow from the released documents. */
function asReleased(schema: JsonSchema, hidden: readonly string[] = []): Json {
  const { type, items, properties, required, additionalProperties: _, ...others } = schema;
  if (type === undefined) return ANY_VALUE;
  if (type === "array") return { ...schema, items: asReleased(items as JsonSchema) };
  // Durations and dates are integers there, and signed ones have no format.
  if ((type === "number" || type === "integer") && schema.maximum !== 1)
    return { ...schema, type: "integer", ...((schema.minimum ?? 0) >= 0 && { format: "int64" }) };
  if (properties === undefined) return { ...schema };
  // A generated client may take required fields by position, and there the queue comes first.
  const names = Object.keys(properties).filter((name) => !hidden.includes(name));
  names.sort((a, b) => Number(b === "queue") - Number(a === "queue"));
  const needed = names.filter((name) => required?.includes(name));
  const fields = names.map((name) => [name, asReleased(properties[name] as JsonSchema)]);
  return { type, ...others, ...(needed.length > 0 && { required: needed }), properties: Object.fromEntries(fields) };
}
