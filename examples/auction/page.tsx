import { render } from "preact";
import { useState, useSyncExternalStore } from "preact/compat";
import { connect, type QueryStore } from "viewstamp/client";
import type { auction } from "./machine.ts";

declare const CLUSTER: string; // set by web.ts

const user = new URLSearchParams(location.search).get("user") || "ada";

async function credential(): Promise<string> {
  const response = await fetch(`/credential?${new URLSearchParams({ user })}`);
  if (!response.ok) throw new Error(await response.text());
  return response.text();
}

const client = await connect<typeof auction>({
  cluster: CLUSTER,
  machine: "auction",
  queries: ["lots", "mine", "sold"],
  credential,
  lazy: true,
});

function useStore<Value>({ subscribe, getSnapshot, getServerSnapshot }: QueryStore<Value>) {
  return useSyncExternalStore(subscribe, getSnapshot, getServerSnapshot);
}

function Market() {
  const lots = useStore(client.lots.store());
  const mine = useStore(client.mine.store());
  const [refusal, setRefusal] = useState("");
  const onSubmit = (call: (fields: FormData) => Promise<unknown>) => (event: SubmitEvent) => {
    event.preventDefault();
    setRefusal("");
    call(new FormData(event.target as HTMLFormElement)).catch((error) => setRefusal(error.message));
  };
  const list = onSubmit((form) => client.list({ title: `${form.get("title")}`, seconds: Number(form.get("seconds")) }));
  const bidOn = (id: number) => onSubmit((form) => client.bid({ id, price: Number(form.get("price")) }));
  const won = mine.value?.lots.filter(({ stage }) => stage !== "open").map(({ title }) => title) ?? [];
  return (
    <main>
      <h1>{`${user} has ${mine.value?.coins ?? "…"} coins`}</h1>
      <p role="status">{(lots.error ?? mine.error)?.message ?? (lots.isLive ? "Live" : "Connecting…")}</p>
      <p role="alert">{refusal}</p>
      {won.length > 0 && <p>You have won: {won.join(", ")}</p>}
      <form onSubmit={list}>
        <input name="title" aria-label="Title" placeholder="Title" maxLength={80} required />
        {" for "}
        <input name="seconds" aria-label="Seconds" type="number" min={1} defaultValue="60" required />
        {" seconds "}
        <button type="submit">Sell</button>
      </form>
      <ul>
        {lots.value?.map(({ id, title, seller, stage, closesAt, price, leader }) => (
          <li key={id}>
            <b>{title}</b> from {seller}: {leader === undefined ? "no bid" : `${price} coins by ${leader}`},{" "}
            {stage === "open" ? `until ${new Date(closesAt).toLocaleTimeString()}` : "closed"}
            {stage === "open" && (
              <form onSubmit={bidOn(id)}>
                <input name="price" aria-label="Price" placeholder="Price" type="number" required />{" "}
                <button type="submit">Bid</button>
              </form>
            )}
          </li>
        ))}
      </ul>
    </main>
  );
}

render(<Market />, document.body);
