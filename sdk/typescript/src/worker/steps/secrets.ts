// The fields that the copy of an error leaves out. The manual lists them.

const SECRETS = new Set([
  ...["header", "headers", "hdrs", "httpheaders", "rawheaders", "requestheaders", "responseheaders"],
  ...["initialmetadata", "trailingmetadata", "cookie", "cookies", "setcookie"],
  ...["password", "passwd", "secret", "clientsecret", "credentials", "auth", "authorization"],
  ...["apikey", "accesstoken", "refreshtoken", "privatekey", "dsn", "connstring", "connectionstring"],
  ...["requestbody", "requestbodyvalues", "requestdata", "requestpayload"],
]);
const REQUESTS = new Set(["request", "req", "requestoptions"]);

function spelling(name: string): string {
  return name.toLowerCase().replace(/[-_]/g, "");
}

export function isSecret(name: string): boolean {
  return SECRETS.has(spelling(name));
}

/** Reports whether a field holds an HTTP request. Axios calls it `config`, and other clients `options`. */
export function isRequest(name: string, value: object): boolean {
  if (name === "config" || name === "options") return "headers" in value;
  return REQUESTS.has(spelling(name));
}

/** Reports whether the copy of an error keeps this field of an HTTP request. */
export function isAddress(key: string | symbol): boolean {
  return key === "method" || key === "url";
}
