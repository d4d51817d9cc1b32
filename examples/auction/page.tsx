import { type ComponentChildren, render } from "preact";
import { useState, useSyncExternalStore } from "preact/compat";
import { bid, client, type Lot, lots, mine, user } from "./browser.ts";

const SENTENCES: Record<string, string> = {
  CLOSED: "This lot has closed.",
  OWN_LOT: "You cannot bid on your own lot.",
  TOO_LOW: "Bid more than the leading bid.",
  TOO_FEW_COINS: "You do not have that many coins.",
  SessionExpired: "The auction was out of reach for too long. Check the list before you try again.",
};

type FormProps = {
  action: string;
  ifInvalid: string;
  send: (fields: FormData) => Promise<unknown>;
  isClosed?: boolean;
  children: ComponentChildren;
};

/** Sends one command at a time, and shows its outcome below itself. */
function CommandForm({ action, ifInvalid, send, isClosed, children }: FormProps) {
  const [isSending, setSending] = useState(false);
  const [refusal, setRefusal] = useState("");
  function submit(event: SubmitEvent) {
    const form = event.target as HTMLFormElement;
    event.preventDefault();
    setSending(true);
    send(new FormData(form))
      .then(() => form.reset())
      .then(
        () => "",
        ({ code, message }) => (code === "InvalidInput" ? ifInvalid : (SENTENCES[code] ?? message)),
      )
      .then(setRefusal)
      .finally(() => setSending(false));
  }
  const ignoreDoubleClick = (event: MouseEvent) => event.detail > 1 && event.preventDefault();
  return (
    <form onSubmit={submit} noValidate>
      <fieldset hidden={isClosed}>
        {children}
        <button type="submit" disabled={isSending} onClick={ignoreDoubleClick}>
          {action}
        </button>
      </fieldset>
      <p role="alert">{isSending ? <i>Sending…</i> : refusal}</p>
    </form>
  );
}

function LotCard({ lot }: { lot: Lot }) {
  const isClosed = lot.stage !== "open";
  return (
    <li>
      <h2>{lot.title}</h2>
      <p>{lot.leader === undefined ? "No bid" : `${lot.price} coins by ${lot.leader}`}</p>
      <small>
        From {lot.seller}, {isClosed ? "closed" : `until ${new Date(lot.closesAt).toLocaleTimeString()}`}
      </small>
      <CommandForm
        action="Bid"
        ifInvalid="Bid a whole number of coins, from 1 to 1,000,000."
        send={(fields) => bid(lot, Number(fields.get("price")))}
        isClosed={isClosed}
      >
        <input name="price" aria-label="Price" placeholder="Price" type="number" />
      </CommandForm>
    </li>
  );
}

function Market() {
  const list = useSyncExternalStore(lots.subscribe, lots.getSnapshot, lots.getServerSnapshot);
  const { value: wallet, error } = useSyncExternalStore(mine.subscribe, mine.getSnapshot, mine.getServerSnapshot);
  const titles = (isOpen: boolean) =>
    wallet?.lots.flatMap(({ stage, title }) => ((stage === "open") === isOpen ? title : [])).join(", ");
  const isRefused = [error, error?.cause].some((one) => Object(one).code === "Unauthorized");
  return (
    <main>
      <h1>{`${user} has ${wallet?.coins ?? "…"} coins`}</h1>
      <p role="status">{isRefused ? "We could not sign you in." : list.isLive ? "Live" : "Connecting…"}</p>
      {titles(true) && <p>You lead on: {titles(true)}</p>}
      {titles(false) && <p>You have won: {titles(false)}</p>}
      <CommandForm
        action="Sell"
        ifInvalid="Give a title of up to 80 letters, and 1 to 86,400 seconds."
        send={(fields) =>
          client.list(
            { title: `${fields.get("title")}`, seconds: Number(fields.get("seconds")) },
            { timeoutMs: Infinity },
          )
        }
      >
        <label>
          Title <input name="title" />
        </label>
        <label>
          Seconds <input name="seconds" type="number" defaultValue="60" />
        </label>
      </CommandForm>
      <ul>
        {list.value?.map((lot) => (
          <LotCard key={lot.id} lot={lot} />
        ))}
      </ul>
      <button type="button" hidden={!list.hasMore} onClick={lots.loadMore}>
        Show more
      </button>
    </main>
  );
}

render(<Market />, document.body);
