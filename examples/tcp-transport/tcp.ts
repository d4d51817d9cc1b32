/**
 * A transport over plain TCP. Each frame follows its length, which takes four bytes.
 * @module
 */
import { Buffer } from "node:buffer";
import { once } from "node:events";
import { type AddressInfo, createServer, Socket } from "node:net";
import { type Closed, type Connection, type ConnectionHandler, type Transport, ViewstampError } from "viewstamp";

const HEADER_BYTES = 4;
const MAX_FRAME_BYTES = 1 << 20;
const CLOSE_TIMEOUT_MS = 5_000;

export const tcp: Transport = {
  refusal: (url) => (parse(url) === undefined ? notAnAddress(url) : undefined),

  dial(url, handler) {
    const socket = new Socket();
    const connection = new TcpConnection(socket, () => handler, MAX_FRAME_BYTES);
    const address = parse(url);
    if (address === undefined) connection.close(notAnAddress(url));
    else socket.connect(address, () => connection.open());
    return connection;
  },

  async listen(url, accept, options) {
    const address = parse(url);
    if (address === undefined) throw new ViewstampError("InvalidOptions", notAnAddress(url));
    const connections = new Set<TcpConnection>();
    const server = createServer((socket) => {
      const connection = new TcpConnection(socket, accept, options?.handshake?.maxBytes ?? MAX_FRAME_BYTES);
      connections.add(connection);
      void connection.ended.then(() => connections.delete(connection));
      connection.open();
    });
    await once(server.listen(address), "listening").catch((cause) => {
      const code = cause.code === "EADDRINUSE" ? "AddressInUse" : "InvalidOptions";
      throw new ViewstampError(code, `cannot listen at ${url}: ${cause.message}`, { cause });
    });
    server.on("error", (error) => options?.warn?.(error.message));
    return {
      url: url.replace(/\d+$/, `${(server.address() as AddressInfo).port}`),
      async close() {
        for (const connection of connections) connection.close("the listener was closed", true);
        await Promise.all([new Promise((done) => server.close(done)), ...[...connections].map(({ ended }) => ended)]);
      },
    };
  },
};

class TcpConnection implements Connection {
  readonly ended: Promise<void>;
  readonly #socket: Socket;
  readonly #handler: ConnectionHandler;
  #state: "opening" | "open" | Closed = "opening";
  /** Small until the other end has proved who it is, so that it cannot make this node buffer much. */
  #maxIncoming: number;
  /** The header or frame that is being received. */
  #part = { kind: "header", bytes: new Uint8Array(HEADER_BYTES), filled: 0 };

  constructor(socket: Socket, handlerOf: (connection: Connection) => ConnectionHandler, maxIncoming: number) {
    this.#socket = socket.setNoDelay();
    this.#maxIncoming = maxIncoming;
    socket.on("data", (chunk: Uint8Array) => this.#receive(chunk));
    socket.on("error", (error: NodeJS.ErrnoException) => this.#end(error.message, error.code === "ECONNREFUSED"));
    this.ended = new Promise((done) => socket.once("close", done)).then(() =>
      this.#handler.closed(this.#end("the other end closed the connection")),
    );
    this.#handler = handlerOf(this);
  }

  get queuedBytes(): number {
    return this.#state === "open" ? this.#socket.writableLength : 0;
  }

  open(): void {
    if (this.#state !== "opening") return;
    this.#state = "open";
    this.#handler.opened();
  }

  handshakeDone(): void {
    this.#maxIncoming = MAX_FRAME_BYTES;
  }

  send(frame: Uint8Array): void {
    if (this.#state !== "open") return;
    const header = Buffer.alloc(HEADER_BYTES);
    header.writeUInt32BE(frame.length);
    this.#socket.write(Buffer.concat([header, frame]));
  }

  close(reason: string, abrupt = false): void {
    if (abrupt || this.#state === "opening") this.#socket.destroy();
    else if (this.#state === "open") {
      this.#socket.end();
      const timer = setTimeout(() => this.#socket.destroy(), CLOSE_TIMEOUT_MS);
      void this.ended.then(() => clearTimeout(timer));
    }
    this.#end(reason);
  }

  /** The first cause is the one that is reported. */
  #end(reason: string, refused = false): Closed {
    if (typeof this.#state === "string") this.#state = { refused, reason };
    return this.#state;
  }

  /** TCP may cut its stream anywhere, even inside a header. */
  #receive(chunk: Uint8Array): void {
    for (let offset = 0; this.#state === "open";) {
      const { kind, bytes, filled } = this.#part;
      const piece = chunk.subarray(offset, offset + bytes.length - filled);
      bytes.set(piece, filled);
      offset += piece.length;
      this.#part.filled += piece.length;
      if (this.#part.filled < bytes.length) return;
      if (kind === "frame") {
        this.#part = { kind: "header", bytes: new Uint8Array(HEADER_BYTES), filled: 0 };
        this.#handler.received(bytes);
      } else {
        const length = new DataView(bytes.buffer).getUint32(0);
        if (length > this.#maxIncoming) this.close(`a frame of ${length} bytes is too large`, true);
        else this.#part = { kind: "frame", bytes: new Uint8Array(length), filled: 0 };
      }
    }
  }
}

function parse(url: string): { host: string; port: number } | undefined {
  const [, host, port] = /^tcp:\/\/([\w.-]+):(\d+)$/.exec(url) ?? [];
  return host !== undefined && Number(port) < 65_536 ? { host, port: Number(port) } : undefined;
}

function notAnAddress(url: string): string {
  return `not an address of the form tcp://host:port: ${url}`;
}
