// Answers the names that end in ".test" inside the process, so that no query leaves the machine.
import dns from "node:dns";
import { afterwards } from "./recorder.ts";

/** `rule` gives an IP address or an error code. Returns the list of names that were looked up. */
export function mockDns(rule: (name: string) => string | Promise<string>): string[] {
  const real = dns.lookup;
  const asked: string[] = [];
  const mock = (name: string, options: dns.LookupOptions, done: (error: Error | null, found?: unknown) => void) => {
    if (!name.endsWith(".test")) return real(name, options, done);
    asked.push(name);
    Promise.resolve(rule(name)).then((answer) => {
      if (answer.startsWith("E")) done(Object.assign(new Error(`getaddrinfo ${answer} ${name}`), { code: answer }));
      else done(null, [{ address: answer, family: 4 }]);
    });
  };
  dns.lookup = mock as typeof dns.lookup;
  afterwards(() => {
    dns.lookup = real;
  });
  return asked;
}
