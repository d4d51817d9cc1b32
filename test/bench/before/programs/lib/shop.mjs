// A shop whose state is plain data.
import _ from "lodash";
import * as v from "valibot";
import { command, defineMachine, MachineError, query } from "viewstamp";

export default defineMachine({
  name: "shop",
  version: 1,
  init: () => ({ orders: new Map(), revenue: 0, seen: new Uint8Array(100_000) }),
  commands: {
    fill: command(v.number(), ({ orders }, count) => {
      for (let id = orders.size, end = id + count; id < end; id++)
        orders.set(id, { id, customer: `customer ${id % 997}`, cents: (id * 7919) % 10_007, isPaid: id % 3 === 0 });
    }),
    pay: command(v.number(), (state, id) => {
      const order = state.orders.get(id);
      order.isPaid = true;
      return (state.revenue += order.cents);
    }),
    discount: command(v.number(), ({ orders }, cents) => {
      for (const order of orders.values()) if (!order.isPaid) order.cents -= cents;
    }),
    cancel: command(v.number(), ({ orders }, id) => {
      const order = orders.get(id);
      orders.delete(id);
      if (order.isPaid) throw new MachineError("AlreadyPaid");
    }),
    visit: command(v.number(), ({ seen }, visitor) => ++seen[visitor]),
  },
  queries: {
    total: query(v.undefined(), ({ orders }) => {
      let cents = 0;
      for (const order of orders.values()) cents += order.cents;
      return cents;
    }),
    top: query(v.number(), ({ orders }, count) =>
      [...orders.values()].sort((a, b) => b.cents - a.cents || a.id - b.id).slice(0, count),
    ),
    exportLength: query(v.undefined(), ({ orders }) => JSON.stringify([...orders.values()]).length),
    bestCustomer: query(v.undefined(), ({ orders }) => {
      const sums = _.mapValues(_.groupBy([...orders.values()], "customer"), (own) => _.sumBy(own, "cents"));
      return _.maxBy(_.toPairs(sums), 1);
    }),
  },
});
