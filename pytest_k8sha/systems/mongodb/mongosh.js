// Runs the lines that arrive on file descriptor 3. k8sha({"text": "PART"}) adds to the JSON of a request, which has the
// fields "database" and "command". k8sha({"end": "MARK"}) runs the request, and prints its reply and the mark.
disableTelemetry();
const env = process.env;
let connection = null, rejected = "";

function open(login) {
  const options = new (require("url").URLSearchParams)({directConnection: true, appName: "k8sha", serverSelectionTimeoutMS: 10000});
  if (login) options.set("authSource", env.K8SHA_SOURCE);
  if (env.K8SHA_TLS) {
    options.set("tls", true);
    options.set("tlsInsecure", true); // the certificate does not name the loopback address
    options.set("tlsCertificateKeyFile", env.K8SHA_CERTIFICATE);
  }
  return new Mongo("mongodb://" + login + "127.0.0.1:" + env.K8SHA_PORT + "/?" + options);
}

async function connectOnce() {
  if (connection) return;
  try {
    connection = await open(env.K8SHA_PASSWORD ? encodeURIComponent(env.K8SHA_USER) + ":" + encodeURIComponent(env.K8SHA_PASSWORD) + "@" : "");
  } catch (error) {
    if (error.code !== 18) throw error;
    rejected = env.K8SHA_USER;
    connection = await open("");
  }
}

async function run(request) {
  let sent = false;
  try {
    await connectOnce();
    sent = true;
    return await connection.getDB(request.database).runCommand(request.command);
  } catch (error) {
    const errmsg = String(error.message).replace(/:\/\/\S*@/g, "://");
    if (!sent || error.name === "MongoServerSelectionError") return {unsent: errmsg};
    if (error.name === "MongoWriteConcernError") return {ok: 1, writeConcernError: {errmsg}};
    return {ok: 0, errmsg, code: error.name === "MongoServerError" ? error.code : 0, rejected};
  }
}

const lines = require("readline").createInterface({input: require("fs").createReadStream("", {fd: 3})})[Symbol.asyncIterator]();
(async () => {
  let text = "";
  for (let line = await lines.next(); !line.done; line = await lines.next()) {
    const part = JSON.parse(line.value.slice("k8sha(".length, -1));
    if (part.end) print(EJSON.stringify(await run(JSON.parse(text))) + "\n" + part.end);
    text = part.end ? "" : text + part.text;
  }
})();
