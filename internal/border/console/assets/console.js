// Keeps open pages up to date, and adds keys. Every page works without it.
"use strict";

// Times are in UTC, as in filters and logs. Pointing at one shows the local time.
for (const e of document.querySelectorAll("time")) {
  e.title = new Date(e.dateTime).toLocaleString(document.documentElement.lang, {dateStyle: "medium", timeStyle: "long"});
}

// Updates: the server sends the text of cells and the points of lines that have changed.
const button = document.getElementById("live"), stale = document.getElementById("stale");
const paused = () => sessionStorage.getItem("paused") === "yes";
const byKey = name => new Map([...document.querySelectorAll(`[data-${name}]`)].map(e => [e.dataset[name], e]));
const cells = byKey("cell"), lines = byKey("points");
const loaded = Date.now();
let events, retry, outdated = false;

// reload loads the page again if rows have come or gone, but not while it is in use or would fail.
function reload() {
  const used = document.activeElement && document.activeElement.matches("input, select, textarea") || document.querySelector("details[open]:not(.content)");
  if (outdated && stale.hidden && !paused() && !document.hidden && !used && Date.now() - loaded > 3000) location.reload();
}

function update(event) {
  stale.hidden = true;
  const change = JSON.parse(event.data);
  for (const [key, text] of Object.entries(change.cells || {})) {
    if (cells.has(key)) cells.get(key).textContent = text;
    else outdated = true;
  }
  for (const [key, points] of Object.entries(change.points || {})) {
    if (lines.has(key)) lines.get(key).setAttribute("points", points);
  }
  if (change.all && [...cells.keys()].some(key => !(key in change.cells))) outdated = true;
}

// connect opens the stream, except in hidden tabs: browsers allow few connections to a server.
function connect() {
  if (events) events.close();
  clearTimeout(retry);
  button.textContent = paused() ? button.dataset.resume : button.dataset.pause;
  if (paused() || document.hidden) return;
  events = new EventSource(location.href);
  events.onmessage = update;
  events.onerror = () => {
    stale.hidden = false;
    // EventSource itself gives up on a status such as a proxy's 502.
    if (events.readyState === EventSource.CLOSED) retry = setTimeout(connect, 3000);
  };
  events.addEventListener("end", () => { events.close(); outdated = stale.hidden = true; }); // the page then says why
}

if (button) {
  button.hidden = false;
  button.addEventListener("click", () => {
    sessionStorage.setItem("paused", paused() ? "no" : "yes");
    connect();
  });
  document.addEventListener("visibilitychange", connect);
  connect();
  setInterval(reload, 250);
}

// Keys: / goes to the search, j and k to the next and previous row.
document.addEventListener("keydown", e => {
  if (e.ctrlKey || e.metaKey || e.altKey || e.target.matches("input, select, textarea")) return;
  if (e.key === "/") {
    e.preventDefault();
    document.getElementById("find")?.focus();
  } else if (e.key === "j" || e.key === "k") {
    const rows = [...document.querySelectorAll("tbody th a")];
    const next = rows.indexOf(document.activeElement) + (e.key === "j" ? 1 : -1);
    rows[Math.max(0, Math.min(next, rows.length - 1))]?.focus();
  }
});
