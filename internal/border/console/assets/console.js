// Keeps open pages up to date, and adds keys. Every page works without it.
"use strict";

// Times are in UTC, as in filters and logs. Pointing at one shows the local time.
document.addEventListener("pointerover", ({target}) => {
  if (target.dateTime) target.title = new Date(target.dateTime).toLocaleString(document.documentElement.lang, {dateStyle: "medium", timeStyle: "long"});
});

document.addEventListener("change", ({target}) => { if (target.matches("[data-submits]")) target.form.requestSubmit(); });

// The pointer aims if it has left the place of the last click, and is on something with a button. Such a page does not
// move. The style makes new buttons ignore a second click at the same place; a pointer that has moved means them.
const clickedAt = JSON.parse(sessionStorage.getItem("clicked")) ?? [-99, -99];
let aims = false;
document.addEventListener("pointerdown", e => sessionStorage.setItem("clicked", JSON.stringify([e.clientX, e.clientY])));
document.addEventListener("pointermove", e => {
  if (Math.hypot(e.clientX - clickedAt[0], e.clientY - clickedAt[1]) < 10) return;
  document.body.classList.remove("settles");
  aims = e.pointerType !== "touch" && !!e.target.closest?.("main :is(form[method=post], .button, tr:has(.button))");
});
document.documentElement.addEventListener("pointerleave", () => { aims = false; });

// Updates: a stream has the texts of cells and the points of lines that have changed. If rows have come or
// gone, and always for a run, the page is fetched again and changed in place.
const live = () => document.getElementById("live");
const paused = () => sessionStorage.getItem("paused") === "yes";
const showStale = is => { document.getElementById("stale").hidden = !is; };
const byKey = name => new Map([...document.querySelectorAll(`[data-${name}]`)].map(e => [e.dataset[name], e]));
let cells, lines, events, retry, outdated = false;

// rest returns when to fetch a page again. A costly one takes at most a fifth of the time.
const rest = took => performance.now() + Math.max(live()?.hasAttribute("data-polls") ? 1000 : 3000, 4 * took);
let due = rest(performance.now());

// morph makes a node equal to another. It keeps the nodes that it can, with their focus, selection and typed
// text. A form or an element with an id never turns into another one.
function morph(node, to) {
  if (node.nodeType !== Node.ELEMENT_NODE) {
    if (node.data !== to.data) node.data = to.data;
    return;
  }
  if (node.name === "ticket") return; // both clicks of a double click must send the same
  for (const name of new Set([...node.getAttributeNames(), ...to.getAttributeNames()])) {
    if (name === "open" || node.getAttribute(name) === to.getAttribute(name)) continue;
    if (to.hasAttribute(name)) node.setAttribute(name, to.getAttribute(name));
    else node.removeAttribute(name);
  }
  const kind = n => n.nodeName + (n.id || (n.nodeName === "FORM" ? n.textContent : n.nodeName === "DETAILS" ? n.firstElementChild.textContent : ""));
  let at = node.firstChild;
  const dropUntil = end => { while (at !== end) { const old = at; at = at.nextSibling; old.remove(); } };
  for (const child of [...to.childNodes]) {
    let same = at;
    while (same && kind(same) !== kind(child)) same = child.id ? same.nextSibling : null;
    if (same) {
      dropUntil(same);
      morph(same, child);
      at = same.nextSibling;
    } else {
      if (child.matches?.("form, :has(form)")) child.classList.add("settles");
      node.insertBefore(child, at);
    }
  }
  dropUntil(null);
}

function refresh() {
  const start = performance.now();
  document.getElementById("waits")?.toggleAttribute("hidden", !aims || !outdated || paused());
  if (!outdated || paused() || aims || document.hidden || start < due) return;
  due = Infinity;
  const request = new XMLHttpRequest(); // it parses the page, which the policy allows no script to do
  request.open("GET", location.href);
  request.responseType = "document";
  request.timeout = 60000;
  request.onloadend = () => {
    const main = request.response?.querySelector("main");
    const exists = request.status === 200 || request.status === 404 && !!main?.querySelector("#live"); // its worker may return
    if (request.status === 0 || request.status === 429 || request.status >= 500) showStale(true);
    else if (!exists || !main || new URL(request.responseURL).pathname !== location.pathname) return location.reload(); // the page says why
    else if (!paused() && !aims) {
      const notice = document.getElementById("notice");
      if (notice) main.querySelector(".title").after(notice.cloneNode(true));
      morph(document.querySelector("main"), main);
      connect();
    }
    due = rest(performance.now() - start);
  };
  request.send();
}

function update(event) {
  showStale(false);
  const change = JSON.parse(event.data);
  for (const [key, text] of Object.entries(change.cells || {})) {
    if (cells.has(key)) cells.get(key).textContent = text;
    else outdated = true;
  }
  for (const [key, points] of Object.entries(change.points || {})) {
    if (lines.has(key)) lines.get(key).setAttribute("points", points);
  }
  if (change.all && [...cells.keys()].some(key => !(key in (change.cells || {})))) outdated = true;
}

// connect opens the stream, except in hidden tabs: browsers allow few connections to a server.
function connect() {
  events?.close();
  clearTimeout(retry);
  const button = live();
  outdated = button?.hasAttribute("data-polls");
  if (!button) return;
  button.hidden = false;
  button.textContent = paused() ? button.dataset.resume : button.dataset.pause;
  button.onclick = () => {
    sessionStorage.setItem("paused", paused() ? "no" : "yes");
    connect();
  };
  if (paused() || document.hidden || outdated) return;
  cells = byKey("cell");
  lines = byKey("points");
  events = new EventSource(location.href);
  events.onmessage = update;
  events.onerror = () => {
    showStale(true);
    // EventSource itself gives up on a status such as a proxy's 502.
    if (events.readyState !== EventSource.CLOSED) return;
    retry = setTimeout(connect, 3000);
    outdated = true; // if a sign-in has expired, the page says so
  };
  events.addEventListener("end", () => { events.close(); outdated = true; });
}

if (live()) {
  document.addEventListener("visibilitychange", connect);
  connect();
  setInterval(refresh, 250);
}

// Charts show the values under the pointer; the arrow keys move from point to point.
function point(chart, choose) {
  const points = chart.querySelector(".values").textContent.split("\n").filter(Boolean).map(line => line.split("|"));
  if (!points.length) return;
  chart.dataset.at = Math.max(0, Math.min(choose(points.map(p => p[0] / 600)), points.length - 1));
  const [x, age, ...values] = points[chart.dataset.at], names = chart.parentNode.querySelectorAll("li");
  const time = new Date(Date.now() - age).toISOString().slice(11, 19) + " UTC";
  chart.querySelector("output").textContent = [time, ...values.map((v, i) => `${names[i].dataset.name}: ${v}`)].join("\n");
  chart.style.setProperty("--x", x / 6 + "%");
  chart.classList.toggle("late", x > 300);
}

for (const type of ["pointermove", "pointerdown"]) document.addEventListener(type, e => {
  const chart = e.target.closest?.(".pointed");
  if (!chart) return;
  const box = chart.getBoundingClientRect(), distance = x => Math.abs(box.left + x * box.width - e.clientX);
  point(chart, xs => xs.reduce((best, x, i) => distance(x) < distance(xs[best]) ? i : best, 0));
});

// Keys: / goes to the search, j and k to the next and previous row.
document.addEventListener("keydown", e => {
  if (e.ctrlKey || e.metaKey || e.altKey || e.target.matches("input, select, textarea")) return;
  if (e.key === "/") {
    e.preventDefault();
    document.getElementById("find")?.focus();
  } else if (e.key === "j" || e.key === "k") {
    const rows = [...document.querySelectorAll("tbody th a, a.row")];
    const next = rows.indexOf(document.activeElement) + (e.key === "j" ? 1 : -1);
    rows[Math.max(0, Math.min(next, rows.length - 1))]?.focus();
  } else if (e.target.matches(".pointed") && (e.key === "ArrowLeft" || e.key === "ArrowRight")) {
    point(e.target, xs => Number(e.target.dataset.at ?? xs.length) + (e.key === "ArrowLeft" ? -1 : 1));
  }
});
