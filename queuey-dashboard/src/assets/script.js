// Reloads the page in place, and posts confirmed actions. The server renders all markup.

const IDLE_INTERVAL_MS = 2500;
const BUSY_INTERVAL_MS = 400;
const REQUEST_TIMEOUT_MS = 30000;
// Browsers refuse a larger request that is to outlive its page.
const MAX_KEEPALIVE_BYTES = 60000;

const find = (selector) => document.querySelector(selector);
const [nav, main, banner, dialog, form] = ["nav", "main", "#banner", "dialog", "dialog form"].map(find);
const findAll = (selector) => [...document.querySelectorAll(selector)];
// Fingerprints of the ticked rows. They outlast the rows, which vanish while the queue is read again, and the page.
const tickedRows = new Set(JSON.parse(sessionStorage.getItem("queuey-ticks")));
let timer, request, action;

function schedule(delay = find("[data-busy]") ? BUSY_INTERVAL_MS : IDLE_INTERVAL_MS) {
  clearTimeout(timer);
  timer = setTimeout(reload, delay);
}

function reload() {
  if (document.hidden) return;
  const url = new URL(location.href);
  // An open page keeps its scan, so that it doesn't read a queue repeatedly. A scan that it has refused as too old stays hidden.
  url.searchParams.set("newer_than", find("[data-newer-than]")?.dataset.newerThan ?? "0");
  request?.abort();
  // Unlike DOMParser, this request parses HTML without an exception from the Trusted Types policy.
  request = Object.assign(new XMLHttpRequest(), { responseType: "document", timeout: REQUEST_TIMEOUT_MS });
  request.onload = request.onerror = request.ontimeout = () => {
    show(request.response, request.status === 200);
    schedule();
  };
  request.open("GET", url);
  request.send();
}

// Shows a response. After a failure, the previous figures stay and are dimmed.
function show(page, isOk) {
  const newBanner = page?.querySelector("#banner:has(+ #main)");
  main.classList.toggle("stale", !(newBanner && isOk));
  if (!newBanner) {
    const textContent = "The dashboard does not respond, or your login has expired; retrying";
    const notice = Object.assign(document.createElement("p"), { className: "notice bad", textContent });
    return updateChildren(banner, [notice]);
  }
  updateChildren(banner, newBanner.childNodes);
  updateChildren(nav, page.querySelector("nav").childNodes);
  if (isOk) updateChildren(main, page.querySelector("main").childNodes);
  showTicks();
}

// Shows the ticks, and their number on their buttons.
function showTicks() {
  sessionStorage.setItem("queuey-ticks", JSON.stringify([...tickedRows]));
  for (const tick of findAll(".tick")) tick.checked = tickedRows.has(tick.value);
  const [all, rows, ticked] = [find("#tick-all"), findAll(".tick").length, findAll(".tick:checked").length];
  if (!all) return;
  Object.assign(all, { checked: ticked > 0 && ticked === rows, indeterminate: ticked > 0 && ticked < rows });
  for (const button of findAll("#ticked button")) {
    button.disabled = ticked === 0;
    button.firstChild.data = button.textContent.replace(/ .*/, ticked ? ` ${ticked} ticked` : " ticked");
  }
}

// Limits an action to the ticked rows.
function addTicks(action) {
  const [ticks, params] = [findAll(".tick:checked"), new URLSearchParams(action.params)];
  params.set("limit", ticks.length);
  for (const tick of ticks) params.append("fingerprint", tick.value);
  // The ids are for the log. They are also a filter, which a message without an id would fail.
  if (ticks.every((tick) => tick.dataset.id)) for (const tick of ticks) params.append("id", tick.dataset.id);
  action.params = params.toString();
  action.question = action.question.replace("#", `${ticks.length} ticked dead letter${ticks.length === 1 ? "" : "s"}`);
}

// Changes only the nodes that differ, which keeps the focus, typed text and expanded rows.
function updateChildren(parent, wanted) {
  const unused = [...parent.childNodes];
  const children = [...wanted].map((node) => {
    const index = unused.findIndex((old) => old.nodeName === node.nodeName && old.dataset?.key === node.dataset?.key);
    return index < 0 ? node : update(unused.splice(index, 1)[0], node);
  });
  unused.forEach((node) => node.remove());
  children.forEach((node, index) => {
    if (parent.childNodes[index] !== node) parent.insertBefore(node, parent.childNodes[index] ?? null);
  });
}

function update(old, node) {
  if (old.isEqualNode(node)) return old;
  if (old.nodeType !== Node.ELEMENT_NODE) return Object.assign(old, { data: node.data });
  for (const name of old.getAttributeNames()) {
    if (name !== "open" && !node.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of node.attributes) old.setAttribute(name, value);
  updateChildren(old, node.childNodes);
  return old;
}

function ask(button) {
  // The copy keeps the confirmed number, even if a reload changes the button.
  action = { ...button.dataset };
  if (button.closest("#ticked")) addTicks(action);
  form.reset();
  find("#question").textContent = action.question;
  find("#effect").textContent = action.effect;
  find("#refusal").textContent = "";
  Object.assign(find("#confirm"), { textContent: button.textContent, className: action.route });
  for (const fields of form.querySelectorAll("fieldset")) fields.disabled = fields.name !== action.fields;
  action.params = new URLSearchParams(action.params);
  for (const field of form.querySelectorAll("fieldset:enabled [name]")) {
    if (action.params.has(field.name)) field.value = action.params.get(field.name);
    action.params.delete(field.name);
  }
  if (action.fields === "edit") {
    const entry = button.closest(".entry");
    form.elements.new_payload.value = entry.querySelector(".payload").textContent;
    Object.assign(form.elements.new_order_key, { value: entry.dataset.orderKey ?? "", disabled: !entry.dataset.orderKey });
  }
  dialog.showModal();
}

async function post(event) {
  event.preventDefault();
  const body = new URLSearchParams(action.params);
  for (const [name, value] of new FormData(form)) if (value) body.append(name, value);
  // A warning about an edit appears once, so that a second confirmation overrides it.
  if (action.fields === "edit" && !action.wasChecked) body.append("warn", "true");
  action.wasChecked = true;
  find("#confirm").disabled = true;
  try {
    const headers = { "X-Queuey-Dashboard": "1" };
    // `fetch` refuses an address with a password, which a relative address inherits from the page.
    const url = Object.assign(new URL(`api/${action.route}`, location.href), { username: "", password: "" });
    const keepalive = body.toString().length < MAX_KEEPALIVE_BYTES;
    // A redirect to a login page would otherwise look like a success.
    const response = await fetch(url, { method: "POST", headers, body, keepalive, redirect: "error" });
    if (response.ok) {
      for (const fingerprint of body.getAll("fingerprint")) tickedRows.delete(fingerprint);
      showTicks();
      dialog.close();
      find("#operations")?.scrollIntoView({ block: "nearest" });
    } else {
      const { error, shown } = await response.json().catch(() => ({}));
      // The error describes the new state, so the next confirmation applies to that.
      if (shown) action.params.set("shown", shown);
      find("#refusal").textContent = error ?? `The request failed with status ${response.status}.`;
    }
  } catch {
    find("#refusal").textContent = "The dashboard did not respond. Reload the page to see if the change took effect.";
  }
  find("#confirm").disabled = false;
  schedule(0);
}

main.addEventListener("click", ({ target }) => {
  if (target.matches("[data-route]")) ask(target);
  if (target.matches("[download]")) schedule(BUSY_INTERVAL_MS);
});
main.addEventListener("change", ({ target }) => {
  const ticks = findAll(".tick").filter((tick) => tick === target || target.id === "tick-all");
  for (const { value } of ticks) tickedRows[target.checked ? "add" : "delete"](value);
  showTicks();
});
form.addEventListener("input", () => (action.wasChecked = false));
form.addEventListener("submit", post);
find("#cancel").addEventListener("click", () => dialog.close());
document.addEventListener("visibilitychange", () => schedule(0));

// "Refresh" applies once. In the address, it would make a later visit accept an old scan.
const address = new URL(location.href);
address.searchParams.delete("newer_than");
// Only the button reads delayed jobs, and no reload does.
address.searchParams.delete("read_after");
// The new address is relative, because it must keep the page's password, which `location` hides.
history.replaceState(null, "", `./${address.pathname.split("/").pop()}${address.search}${address.hash}`);
showTicks();
schedule();
