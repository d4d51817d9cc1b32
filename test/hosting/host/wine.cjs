// Wine 8 lacks the options of TCP keep-alive, so every `fetch` would fail to connect.
const net = require("node:net");

const { connect } = net;
net.connect = (options, ...rest) => connect(options?.keepAlive ? { ...options, keepAlive: false } : options, ...rest);
net.Socket.prototype.setKeepAlive = function () {
  return this;
};
