// Builds elements, and updates the page in place so that focus, selection and scroll positions survive. Strings only ever become text.

/**
 * @param {string} selector `tag.class.class`
 * @param {Attributes} attributes A name with `--` is a CSS variable.
 * @param {Child[]} children
 * @returns {HTMLElement}
 */
export function h(selector, attributes = {}, ...children) {
  const [tag, ...classes] = selector.split(".");
  const element = document.createElement(tag);
  if (classes.length > 0) element.className = classes.join(" ");
  for (const [name, value] of Object.entries(attributes)) {
    if (value === false || value === null || value === undefined) continue;
    if (name.startsWith("--")) element.style.setProperty(name, String(value));
    else element.setAttribute(name, value === true ? "" : String(value));
  }
  append(element, children);
  return element;
}

/** @param {HTMLElement} parent @param {Child} child */
function append(parent, child) {
  if (Array.isArray(child)) child.forEach((it) => append(parent, it));
  else if (child instanceof Node) parent.append(child);
  else if (child !== false && child !== null && child !== undefined) parent.append(String(child));
}

/**
 * Makes the children of `live` equal to the children of `wanted`. A focused link keeps the focus when its row moves.
 * @param {HTMLElement} live @param {HTMLElement} wanted
 */
export function update(live, wanted) {
  const target = document.activeElement?.getAttribute("href");
  patchChildren(live, wanted);
  if (target && document.activeElement?.getAttribute("href") !== target) {
    const links = [...live.querySelectorAll("a")];
    links.find((link) => link.getAttribute("href") === target)?.focus({ preventScroll: true });
  }
}

/** @param {Node} live @param {Node} wanted */
function patchChildren(live, wanted) {
  const [before, after] = [[...live.childNodes], [...wanted.childNodes]];
  after.forEach((child, index) => (before[index] ? patch(before[index], child) : live.appendChild(child)));
  before.slice(after.length).forEach((child) => child.remove());
}

/** An element with `data-own` manages its own children. @param {ChildNode} live @param {ChildNode} wanted */
function patch(live, wanted) {
  if (live instanceof HTMLElement && wanted instanceof HTMLElement && live.tagName === wanted.tagName) {
    if (live.dataset.own !== wanted.dataset.own) return live.replaceWith(wanted);
    const value = wanted instanceof HTMLSelectElement || wanted instanceof HTMLInputElement ? wanted.value : "";
    patchAttributes(live, wanted);
    if (live.dataset.own === undefined) patchChildren(live, wanted);
    if ((live instanceof HTMLSelectElement || live instanceof HTMLInputElement) && live.value !== value) live.value = value;
    if (live instanceof HTMLInputElement) live.checked = live.hasAttribute("checked");
  } else if (live instanceof Text && wanted instanceof Text) {
    if (live.data !== wanted.data) live.data = wanted.data;
  } else {
    live.replaceWith(wanted);
  }
}

/** @param {HTMLElement} live @param {HTMLElement} wanted */
function patchAttributes(live, wanted) {
  for (const name of live.getAttributeNames()) {
    if (!wanted.hasAttribute(name)) live.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) {
    if (live.getAttribute(name) === value) continue;
    // The content security policy forbids the attribute, not the property.
    if (name === "style") live.style.cssText = value;
    else live.setAttribute(name, value);
  }
}
