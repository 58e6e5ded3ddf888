// An HTTP/2 server and a client for test_http2.py. Each line of input is a command, which gets one line of JSON.
const http2 = require("node:http2");
const readline = require("node:readline");

const received = [];
const serverEvents = [];
let server;
let client;

function respond(stream, headers, body) {
  const [, action, status] = headers[":path"].split("/");
  if (action === "reset") {
    return stream.close(http2.constants.NGHTTP2_INTERNAL_ERROR);
  }
  if (action === "hints") {
    stream.additionalHeaders({ ":status": 103, link: "</a.css>" });
  }
  if (action === "push") {
    stream.pushStream({ ":path": "/pushed", "x-token": "promised" }, (_, pushed) => {
      pushed.respond({ ":status": 200 });
      pushed.end();
    });
  }
  const response = { ":status": Number(status || 200), "x-token": headers["x-token"] ?? "" };
  stream.respond(response, { endStream: !body });
  if (body) {
    stream.end(body);
  }
}

function onStream(stream, headers) {
  const request = { method: headers[":method"], path: headers[":path"], token: headers["x-token"] ?? "" };
  received.push(request);

  let body = "";
  stream.on("error", () => {});
  stream.on("trailers", (trailers) => (request.trailer = trailers["x-trailer"]));
  stream.on("data", (chunk) => (body += chunk));
  stream.on("end", () => stream.closed || respond(stream, headers, body));
}

function send({ method = "GET", path = "/", token = "", size = 0, trailer = "", timeout = 0, weight }) {
  const headers = { ":method": method, ":path": path, "x-token": token };
  const stream = client.request(headers, { endStream: !size, waitForTrailers: Boolean(trailer), weight });
  const result = { size: 0 };

  if (timeout) {
    setTimeout(() => stream.close(http2.constants.NGHTTP2_CANCEL), timeout);
  }
  stream.on("wantTrailers", () => stream.sendTrailers({ "x-trailer": trailer }));
  stream.on("response", (response) => {
    result.status = response[":status"];
    result.token = response["x-token"];
    result.contentType = response["content-type"];
  });
  stream.on("data", (chunk) => (result.size += chunk.length));
  stream.on("error", (error) => (result.error = error.code));
  if (size) {
    stream.end("x".repeat(size));
  }
  return new Promise((resolve) => stream.on("close", () => resolve(result)));
}

const promised = [];
const started = [];
const commands = {
  listen(options) {
    server = http2.createServer(options).on("stream", onStream);
    server.on("sessionError", (error) => serverEvents.push(error.code));
    return new Promise((resolve) => server.listen(0, "127.0.0.1", () => resolve(server.address().port)));
  },
  connect({ port, ...options }) {
    client = http2.connect(`http://127.0.0.1:${port}`, options);
    client.on("error", () => {}); // each open stream reports it
    client.on("stream", (stream, headers) => promised.push(headers["x-token"]) && stream.resume());
    return new Promise((resolve) => client.once("localSettings", () => resolve(true)));
  },
  settings(settings) {
    return new Promise((resolve) => client.settings(settings, () => resolve(true)));
  },
  send: ({ requests }) => Promise.all(requests.map(send)),
  start: ({ requests }) => started.push(...requests.map(send)),
  finish: () => Promise.all(started.splice(0)),
  report: () => ({ received, serverEvents, promised }),
};

readline
  .createInterface({ input: process.stdin })
  .on("line", async (line) => {
    const { command, ...options } = JSON.parse(line);
    console.log(JSON.stringify(await commands[command](options)));
  })
  .on("close", () => process.exit());
