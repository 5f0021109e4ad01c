// Requests to the plugin, with the token from the page's address.

/** A browser opens six connections to a server. Two stay free for updates, however slow the hosts are. */
const QUESTIONS_AT_ONCE = 4;
/** Longer than the plugin waits for an answer by default. */
const QUESTION_TIMEOUT_MS = 60_000;

export class RequestError extends Error {
  /** @param {Problem} problem */
  constructor(problem) {
    super(problem.error);
    this.problem = problem;
  }
}

/** @param {unknown} error @returns {Problem} */
export function problemOf(error) {
  if (error instanceof RequestError) return error.problem;
  return { error: "the plugin does not answer", hint: "Is `kubectl hanse dashboard` still running? A new run prints a new address." };
}

/** Moves a token or a ticket out of the address bar and the history. Returns whether the address had either. */
export async function signIn() {
  const given = new URLSearchParams(location.hash.slice(1));
  const secret = given.get("token") ?? given.get("ticket");
  if (secret === null) return false;
  history.replaceState(null, "", "#/");
  sessionStorage.setItem("token", secret);
  if (given.has("ticket")) {
    // A used ticket fails again at the first update, which shows the remedy.
    const answer = await request("token", 5000, {}).catch(() => ({ token: "" }));
    sessionStorage.setItem("token", answer.token);
  }
  return true;
}

/**
 * @param {string} path Below `/api/`.
 * @param {number} timeoutMs
 * @param {unknown} [body] Makes it a POST.
 * @returns {Promise<any>}
 */
export async function request(path, timeoutMs, body) {
  const response = await fetch(`api/${path}`, {
    method: body === undefined ? "GET" : "POST",
    headers: { authorization: `Bearer ${sessionStorage.getItem("token")}`, "content-type": "application/json" },
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(timeoutMs),
  });
  if (response.ok) return response.json();
  const isJson = response.headers.get("content-type") === "application/json";
  throw new RequestError(isJson ? await response.json() : { error: (await response.text()) || response.statusText });
}

let open = 0;
/** @type {((turn: void) => void)[]} */
const waiting = [];

/**
 * A request that waits for the leader or a host. It is dropped if it is no longer needed when its turn comes.
 * @param {string} path @param {unknown} body @param {() => boolean} isNeeded
 * @returns {Promise<any>}
 */
export async function question(path, body, isNeeded) {
  if (open < QUESTIONS_AT_ONCE) open += 1;
  else await new Promise((resolve) => waiting.push(resolve));
  try {
    return isNeeded() ? await request(path, QUESTION_TIMEOUT_MS, body) : undefined;
  } finally {
    const next = waiting.shift();
    if (next) next();
    else open -= 1;
  }
}
