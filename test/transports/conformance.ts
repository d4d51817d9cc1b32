// Runs the exported suite on one of our own transports.
import { suite } from "uvu";
import { type TransportFixture, transportSuite } from "../../src/testing/conformance/transport.ts";

export function testTransport(fixture: TransportFixture & { name: string }): void {
  const test = suite(`${fixture.name} transport`);
  for (const { name, run } of transportSuite(fixture, "builtIn")) test(name, run);
  test.run();
}
