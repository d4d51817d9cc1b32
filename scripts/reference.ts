// Writes the handles' pages in docs/reference from the doc comments.
//
//   npm run reference
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import ts from "typescript";
import { ORIGIN, PAGES, type Page } from "./reference-pages.ts";

const root = join(import.meta.dirname, "..");
const ENTRIES = ["scripts/reference-pages.ts", "mod.ts", "src/entry/locks.ts", "src/entry/kv.ts", "src/entry/jobs.ts"];

const CODES: readonly string[] = readFileSync(join(root, "docs/reference/errors.md"), "utf8").match(/(?<=^### )\w+/gm)!;
/** The names of the parameters whose fields a call lists. */
const OBJECTS = /^(input|limits|schedule|request|\w*[oO]ptions)$/;
/** errors.md describes the first, and the second is the web's although the lock machine has a type of that name. */
const UNLINKED = ["ViewstampError", "Request"];

/** Removes what only the compiler needs from a printed type. */
const SIMPLER: readonly (readonly [RegExp, string])[] = [
  [/import\(".*?"\)\.|readonly /g, ""],
  [/"(Input|Output|Notice)"/g, "$1"],
  [/\bResultOf<Returns, \w+(<Queues>)?>/g, "Result"],
  [/\bQueues\[\w+(<Queues>)?\]/g, "Data"],
  [/\bQueueName<Queues>|\bQueue\b|string & keyof Queues/g, "string"],
  [/<Queues>|, Queues, Returns, Result(?=>)|<ArrayBufferLike>|, void, undefined(?=>)| & EndsHandler<\w+>/g, ""],
  [/\b(?:NoInfer|Awaited|ReadonlyRow)<((?:[^<>]|<[^<>]*>)*)>/g, "$1"],
  [/\bIteratorObject<(.*), undefined(, unknown)?>/g, "Scan<$1>"],
  [/\bLockCallback<T, (.*?)>/g, "(lock: $1) => T"],
  [/\bLockCallback<T>/g, "(lock: Lock) => T"],
  [/\{ \[string in string\]: (.*?); \}\[string\]/g, "$1"],
  [/\((\w+)\)(?=>)/g, "$1"],
  [/\b(Row) \| Row\b|^\((.*)\) \| \(\2\)$/g, "$1$2"],
  [/(\?: [^;]*?|\}) \| undefined(?=;|\) =>)/g, "$1"],
  [/; \}/g, " }"],
];

// Parsing takes most of the time, so the program leaves out libraries, the code of nodes, and the tags of comments.
const OPTIONS = { strict: true, target: ts.ScriptTarget.ESNext, lib: ["lib.esnext.d.ts"], types: [] };
const NOT_NEEDED = /^(?!\.)|\/(hosting|replica|rsm|storage|testing|transports|admission|runner|cache)\//;
const program = ts.createProgram(
  ENTRIES.map((path) => join(root, path)),
  OPTIONS,
  {
    ...ts.createCompilerHost(OPTIONS),
    jsDocParsingMode: ts.JSDocParsingMode.ParseNone,
    resolveModuleNameLiterals: (imports, file) =>
      imports.map(({ text }) => ({
        resolvedModule: NOT_NEEDED.test(text)
          ? undefined
          : { resolvedFileName: join(file, "..", text), extension: ".ts" },
      })),
  },
);
const checker = program.getTypeChecker();
const exported = new Map(
  ENTRIES.flatMap((path) =>
    checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(join(root, path))!)!),
  )
    .map(
      (symbol) =>
        [symbol.name, symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol] as const,
    )
    .filter(([, symbol]) => symbol.flags & ts.SymbolFlags.Type),
);

interface Comment {
  readonly text: string;
  readonly tags: readonly (readonly [name: string, text: string])[];
}

/** The first comment that one of the nodes has. */
function commentOf(nodes: readonly (ts.Node | undefined)[] = []): Comment {
  const leading = (node: ts.Node) => node.getFullText().slice(0, node.getLeadingTriviaWidth());
  const [block = ""] = nodes.flatMap(
    (node) =>
      (node &&
        leading(node)
          .match(/\/\*\*.*?\*\//gs)
          ?.at(-1)) ??
      [],
  );
  const body = block.replaceAll(/^\/\*\* ?| *\*\/$|^ *\* ?/gm, "");
  const [text = "", ...tags] = body.split(/^@|(?<=\. )@(?=throws)/m).map((part) => part.trim());
  return { text: unwrapped(text), tags: tags.map((tag) => /^(\w+)\s*(.*)/s.exec(tag)!.slice(1) as [string, string]) };
}

const unwrapped = (text: string): string => text.replaceAll(/(?<!\n)\n(?!\n|- ) */g, " ");
const tagged = ({ tags }: Comment, name: string) => tags.flatMap(([tag, text]) => (tag === name ? [text] : []));
const saysSomething = (text: string): boolean => text !== "" && !text.startsWith("The same, with");
const paragraphs = (...parts: (string | false)[]): string => parts.filter(Boolean).join("\n\n");
const bullet = (text: string): string => `- ${text.replaceAll(/\n(?=.)/g, "\n  ")}`;
const anchorOf = (heading: string): string => heading.toLowerCase().replaceAll(".", "").replaceAll(" ", "-");
const words = (text = ""): string[] => text.match(/\S+/g) ?? [];
const typeOf = (symbol: ts.Symbol): ts.Type => checker.getTypeOfSymbol(symbol);
const isOptional = (symbol: ts.Symbol): boolean => (symbol.flags & ts.SymbolFlags.Optional) !== 0;

/** The code of a `ViewstampError` stands for the class, and links to its entry. */
function errorsOf(comment: Comment): string[] {
  return tagged(comment, "throws").map((text) =>
    unwrapped(text)
      .replaceAll(/\{(\w+)\} /g, (_, name) => (name === "ViewstampError" ? "" : `\`${name}\` `))
      .replaceAll(/`(\w+)`/g, (all, code) => (CODES.includes(code) ? `[${all}](errors.md#${anchorOf(code)})` : all))
      .replace(/\.?$/, "."),
  );
}

function printed(type: ts.Type, flags = 0): string {
  const { NoTruncation, UseAliasDefinedOutsideCurrentScope } = ts.TypeFormatFlags;
  const text = checker.typeToString(type, undefined, NoTruncation | UseAliasDefinedOutsideCurrentScope | flags);
  return SIMPLER.reduce((simpler, [pattern, by]) => simpler.replaceAll(pattern, by), text);
}

interface Parameter {
  readonly name: string;
  readonly isOptional: boolean;
  readonly type: ts.Type;
}

function declared({ name, isOptional, type }: Parameter): string {
  if (!isOptional) return `${name}: ${printed(type)}`;
  return `${name}?: ${printed(type).replace(/^\(([^|]*|\(.*)\) \| undefined$|^(.*) \| undefined$/, "$1$2")}`;
}

function parametersOf({ parameters }: ts.Signature): Parameter[] {
  return parameters.flatMap((symbol) => {
    const node = symbol.valueDeclaration as ts.ParameterDeclaration;
    if (!node.dotDotDotToken)
      return { name: symbol.name, isOptional: checker.isOptionalParameter(node), type: typeOf(symbol) };
    // A rest parameter chooses between two tuples, and the second has the input as a required element.
    const { elements } = (node.type as ts.ConditionalTypeNode).falseType as ts.TupleTypeNode;
    return (elements as readonly ts.TypeNode[] as ts.NamedTupleMember[]).map(({ name, questionToken, type }) => ({
      name: name.text,
      isOptional: questionToken !== undefined,
      type: checker.getTypeFromTypeNode(type),
    }));
  });
}

/** A heading of a page. */
interface Place {
  readonly page: string;
  readonly heading: string;
}

/** A type or field is described once, where the pages first need it. Other places link to it. */
const described = new Map<ts.Node | string, Place>(
  Object.entries(PAGES).map(([page, { type }]) => [type, { page, heading: type }]),
);

class Writer {
  readonly #name: string;
  readonly #page: Page;
  /** The types that get a section at the page's end. */
  readonly #types: string[];

  constructor(name: string, page: Page) {
    this.#name = name;
    this.#page = page;
    this.#types = words(page.types);
  }

  write(): string {
    const { title, type, introduction, sections, omits } = this.#page;
    const handle = exported.get(type)!;
    const listed = [...sections.flatMap(([, , members]) => words(members)), ...words(omits)];
    for (const { name } of this.#fieldsOf(checker.getDeclaredTypeOfSymbol(handle)))
      if (!listed.includes(name)) throw new Error(`scripts/reference-pages.ts must list ${name} of ${type}`);
    const entry = (member: string) => `[\`${member}\`](#${anchorOf(this.#headingOf(member))})`;
    const contents = sections.map(([heading, , members]) => `- ${heading}: ${words(members).map(entry).join(", ")}`);
    const calls = sections.flatMap(([heading, guide, members]) => [
      `## ${heading}\n\nSee the [guide](../guides/${guide}).`,
      ...words(members).map((member) => this.#member(handle, member)),
    ]);
    // The loop also meets the types that these sections add.
    const types: string[] = [];
    for (const name of this.#types) types.push(this.#type(name));
    const body = [...calls, types.length > 0 && "## Types", ...types.toSorted()];
    return `${paragraphs(`# ${title}`, introduction, contents.join("\n"), ...body, "---", ORIGIN)}\n`;
  }

  #headingOf(member: string): string {
    return member === "new" ? `new ${this.#page.type}` : `${this.#page.variable}.${member}`;
  }

  #member(handle: ts.Symbol, path: string): string {
    const heading = this.#headingOf(path);
    if (path === "new")
      return this.#call(heading, typeOf(handle).getConstructSignatures(), commentOf(handle.declarations));
    const [first, second] = path.split(".");
    const outer = checker.getDeclaredTypeOfSymbol(handle).getProperty(first!)!;
    const member = second === undefined ? outer : typeOf(outer).getProperty(second)!;
    const signatures = typeOf(member).getCallSignatures();
    const properties = member.declarations!.filter((node) => !ts.isFunctionLike(node) || ts.isGetAccessor(node));
    // A property without a comment has that of the type that it names.
    const named = properties.map((node) => (node as ts.PropertySignature).type?.getFirstToken()?.getText() ?? "");
    const comment = commentOf([...properties, ...named.flatMap((name) => exported.get(name)?.declarations ?? [])]);
    if (signatures.length > 0) return this.#call(heading, signatures, comment);
    return this.#section(heading, [`${heading}: ${printed(typeOf(member))}`], [comment]);
  }

  /** `own` is the comment of the property or class that has the signatures. */
  #call(heading: string, signatures: readonly ts.Signature[], own: Comment): string {
    // Several of a handle's types may declare the call. The one with the longest comment describes it.
    const length = ({ declaration }: ts.Signature) => commentOf([declaration]).text.length;
    const main = signatures.toSorted((a, b) => length(b) - length(a))[0]!;
    const overloads = signatures.filter(({ declaration }) => declaration?.parent === main.declaration?.parent);
    const comments = [...new Set([main, ...overloads])].map(({ declaration }) => commentOf([declaration]));
    const [inputName = "input"] = words(tagged(own, "param")[0]);
    const objects = new Map<string, Map<string, ts.Symbol>>();
    const shown = (parameter: Parameter): string => {
      const name = parameter.name === "input" ? inputName : parameter.name;
      const fields = OBJECTS.test(name) ? this.#fieldsOf(parameter.type.getNonNullableType()) : [];
      for (const field of fields) objects.getOrInsert(name, new Map()).set(field.name, field);
      return fields.length > 0 ? `${name}${parameter.isOptional ? "?" : ""}` : declared({ ...parameter, name });
    };
    const forms = overloads.map((one) => ({
      parts: parametersOf(one).map(shown),
      result: printed(one.getReturnType()),
    }));
    // Of the overloads with one number of parameters, we show the first that requires the fewest.
    const required = ({ parts }: (typeof forms)[number]) => parts.filter((part) => !/^\w+\?/.test(part)).length;
    const lines = [...Map.groupBy(forms, ({ parts }) => parts.length).values()].map((same) => {
      const { parts, result } = same.toSorted((a, b) => required(a) - required(b))[0]!;
      const line = `${heading}(${parts.join(", ")}): ${result}`;
      return line.length <= 100 ? line : `${heading}(\n${parts.map((part) => `  ${part},\n`).join("")}): ${result}`;
    });
    const lists = [...objects].map(([name, fields]) => this.#fields([...fields.values()], heading, `**\`${name}\`**`));
    return this.#section(heading, lines, [own, ...comments], lists);
  }

  #section(heading: string, lines: readonly string[], comments: readonly Comment[], lists: string[] = []): string {
    const texts = comments.map(({ text }) => text).filter(saysSomething);
    if (texts.length === 0) throw new Error(`${heading} has no doc comment`);
    const types = this.#typesIn(lines.join(), heading);
    const errors = comments.flatMap(errorsOf);
    return paragraphs(
      `### \`${heading}\``,
      lines.length > 0 && `\`\`\`typescript\n${lines.join("\n")}\n\`\`\``,
      ...texts,
      // An example is a fragment, and the manual's tests compile each block that is marked `ts` by itself.
      ...comments
        .flatMap((comment) => tagged(comment, "example"))
        .map((code) => code.replace("```ts", "```typescript")),
      ...lists,
      types !== "" && `**Types:** ${types}`,
      errors.length === 1 && `**Errors:** ${errors[0]}`,
      errors.length > 1 &&
        `**Errors:**\n\n${errors.map((text) => bullet(text[0]!.toUpperCase() + text.slice(1))).join("\n")}`,
    );
  }

  #fields(fields: readonly ts.Symbol[], heading: string, label = ""): string {
    const requiredFirst = fields.toSorted((a, b) => Number(isOptional(a)) - Number(isOptional(b)));
    const here = { page: this.#name, heading };
    const byPlace = Map.groupBy(requiredFirst, ({ declarations = [] }) =>
      described.getOrInsert(declarations.find((node) => commentOf([node]).text !== "") ?? declarations[0]!, here),
    );
    const own = (byPlace.get(here) ?? []).map((field) => this.#field(field, heading));
    byPlace.delete(here);
    const others = [...byPlace].map(
      ([place, same]) => `${same.map(({ name }) => `\`${name}\``).join(", ")}, as in ${this.#link(place)}`,
    );
    if (own.length === 0) return `${label || "It"} has ${others.join("; ")}.`;
    return paragraphs(label && `${label} has:`, [...own, ...others.map((text) => `${text}.`)].map(bullet).join("\n"));
  }

  #field(field: ts.Symbol, heading: string): string {
    const type = typeOf(field);
    const forms: [code: string, comment: Comment][] =
      field.flags & ts.SymbolFlags.Method
        ? type
            .getCallSignatures()
            .map((one) => [
              `${field.name}(${parametersOf(one).map(declared).join(", ")}): ${printed(one.getReturnType())}`,
              commentOf([one.declaration]),
            ])
        : [[declared({ name: field.name, isOptional: isOptional(field), type }), commentOf(field.declarations)]];
    if (forms[0]![1].text === "") throw new Error(`${field.name} of ${heading} has no doc comment`);
    const texts = forms.map(([code, comment]) => {
      const [first, ...rest] = comment.text.split("\n\n");
      const value = (text: string) => (/^\S+$/.test(text) && text !== "none" ? `\`${text}\`` : unwrapped(text));
      const defaults = tagged(comment, "default").map((text) => `Default: ${value(text)}.`);
      const errors = errorsOf(comment).map((text) => `Throws ${text}`);
      const types = this.#typesIn(code, heading);
      return paragraphs(
        [`\`${code}\`:`, first, ...defaults, ...errors, types && `See ${types}.`].join(" ").trim(),
        ...rest,
      );
    });
    return paragraphs(...texts);
  }

  #type(name: string): string {
    const symbol = exported.get(name)!;
    const type = checker.getDeclaredTypeOfSymbol(symbol);
    const comments = [commentOf(symbol.declarations)];
    if (name === this.#page.type) return this.#section(name, [], comments);
    const fields = this.#fieldsOf(type);
    if (fields.length > 0) return this.#section(name, [], comments, [this.#fields(fields, name)]);
    const definition = printed(type, ts.TypeFormatFlags.InTypeAlias);
    return this.#section(name, definition.includes(" extends ") ? [] : [`type ${name} = ${definition}`], comments);
  }

  /** The public fields of one of our object types. Any other type has none. */
  #fieldsOf(type: ts.Type): ts.Symbol[] {
    if (type.isUnion() || type.isTypeParameter()) return [];
    return type.getProperties().filter(({ name, declarations: [node] = [] }) => {
      if (node === undefined || program.isSourceFileDefaultLibrary(node.getSourceFile())) return false;
      return !/^(#|__@)/.test(name) && tagged(commentOf([node]), "internal").length === 0;
    });
  }

  /** Links to the public types that the code names. */
  #typesIn(code: string, heading: string): string {
    const names = new Set(code.replaceAll(/"[^"]*"/g, "").match(/(?<!\.)\b[A-Z]\w+/g));
    const linked = [...names].filter(
      (name) => exported.has(name) && ![heading, this.#page.type, ...UNLINKED].includes(name),
    );
    for (const name of linked) if (!described.has(name)) this.#types.push(name);
    return linked
      .map((name) => this.#link(described.getOrInsert(name, { page: this.#name, heading: name })))
      .join(", ");
  }

  #link({ page, heading }: Place): string {
    const anchor = heading === PAGES[page]!.type ? "" : `#${anchorOf(heading)}`;
    return `[\`${heading}\`](${page === this.#name ? "" : `${page}.md`}${anchor})`;
  }
}

/** The text of each page, by its path from the root of the checkout. */
export const REFERENCE: ReadonlyMap<string, string> = new Map(
  Object.entries(PAGES).map(([name, page]) => [`docs/reference/${name}.md`, new Writer(name, page).write()]),
);

if (import.meta.main) for (const [path, text] of REFERENCE) writeFileSync(join(root, path), text);
