// Defines k8sha() for the mongo shell of MongoDB 5 and earlier. See mongosh.js.
// That shell cannot read environment variables, so it gets the lines of `print_login` on file descriptor 3.
var login = cat("/dev/fd/3").split("\n"), connection = null, rejected = "", text = "";

function connectOnce() {
  if (connection) return;
  var opened = new Mongo("127.0.0.1:" + login[0]), user = login[3], password = login.slice(4, -2).join("\n");
  opened.setSlaveOk();
  rejected = password && !opened.getDB(login[2]).auth(user, password) ? user : "";
  connection = opened;
}

function run(request) {
  var sent = false;
  try {
    connectOnce();
    sent = true;
    return Object.assign({rejected: rejected}, connection.getDB(request.database).runCommand(request.command));
  } catch (error) {
    connection = null;
    return sent ? {ok: 0, errmsg: error.message} : {unsent: error.message};
  }
}

function plain(key, value) {
  return this[key] instanceof NumberLong ? this[key].toNumber() : value;
}

function k8sha(part) {
  if (part.end) print(JSON.stringify(run(JSON.parse(text)), plain) + "\n" + part.end);
  text = part.end ? "" : text + part.text;
}
