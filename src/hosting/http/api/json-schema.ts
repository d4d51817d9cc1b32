/**
 * Describes the valibot schemas of commands and routes for OpenAPI 3.0. Checks that span several fields are left out.
 * @module
 */

export type Json = Readonly<Record<string, unknown>>;

/** What valibot's schemas say about themselves. Each field exists only for some types. */
interface Inspected {
  readonly type: string;
  readonly default?: unknown;
  readonly wrapped: Inspected;
  readonly item: Inspected;
  readonly entries: Readonly<Record<string, Inspected>>;
  readonly options: readonly string[];
  readonly pipe?: readonly { readonly type: string; readonly requirement?: number }[];
}

export const ANY_VALUE: Json = {
  description:
    "Any JSON. An object whose only property is $bytes, $bigint, $undefined, $number, $date, $map, $set or $object stands for a value that JSON lacks.",
};

/** `hidden` names the fields that only this package's clients set. */
export function jsonSchemaOf(schema: unknown, hidden: readonly string[] = []): Json {
  const { type, wrapped, item, entries, options, pipe } = schema as Inspected;
  const bound = (name: string): number | undefined => pipe?.find((check) => check.type === name)?.requirement;
  switch (type) {
    case "optional":
      return { ...jsonSchemaOf(wrapped), default: (schema as Inspected).default };
    case "nullish":
      return { ...jsonSchemaOf(wrapped), nullable: true };
    case "unknown":
      return ANY_VALUE;
    case "boolean":
      return { type };
    case "picklist":
      return { type: "string", enum: options };
    case "string":
      return { type, minLength: bound("min_length"), maxLength: bound("max_length") };
    case "array":
      return { type, items: jsonSchemaOf(item), minItems: bound("min_length"), maxItems: bound("max_length") };
    case "number": {
      const [minimum, maximum] = [bound("min_value"), bound("max_value")];
      if (maximum === 1) return { type, minimum, maximum };
      // Released documents give durations and dates as integers, and no format for signed ones. Generated clients'
      // types follow from that.
      return {
        type: "integer",
        format: (minimum ?? 0) < 0 ? undefined : "int64",
        minimum,
        maximum,
      };
    }
    case "strict_object": {
      const fields = Object.entries(entries).filter(([name]) => !hidden.includes(name));
      // Generated clients may take required fields by position, and released documents begin with the queue.
      fields.sort(([a], [b]) => Number(b === "queue") - Number(a === "queue"));
      const required = fields
        .filter(([, field]) => !["optional", "nullish"].includes(field.type))
        .map(([name]) => name);
      const properties = Object.fromEntries(fields.map(([name, field]) => [name, jsonSchemaOf(field)]));
      return { type: "object", ...(required.length > 0 && { required }), properties };
    }
    default:
      throw new Error(`OpenAPI has no description of the schema "${type}"`);
  }
}
