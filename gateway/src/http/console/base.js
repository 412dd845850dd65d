/* Elements, and the formats of keys and numbers. */
/* global find:off */
/* exported find, field, make, tell, notify, visible, count, bytes */
'use strict';

/** @param {string} id */
const find = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** A control of a form. @param {string} id */
const field = (id) => /** @type {HTMLInputElement} */ (find(id));

/**
 * Makes an element. Strings become text and never markup, so keys and values may hold anything.
 * @param {string} tag @param {object} properties @param {(Node | string)[]} children
 */
function make(tag, properties = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(properties)) {
    if (name.startsWith('on')) element.addEventListener(name.slice(2), value);
    else if (name in element) Object.assign(element, { [name]: value });
    else element.setAttribute(name, value);
  }
  element.append(...children);
  return element;
}

/** Sets a text only if it has changed, because a screen reader would repeat it. @param {HTMLElement} element @param {string} text */
function tell(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/** Sets the text of an element that is hidden while it has none. @param {string} id @param {string} text */
function notify(id, text) {
  find(id).hidden = !text;
  tell(find(id), text);
}

/** A key with its invisible and direction-changing characters escaped. @param {string} key */
function visible(key) {
  /** @type {Record<string, string>} */
  const names = { '\n': '\\n', '\r': '\\r', '\t': '\\t', ' ': '\u2423' };
  const hidden = /[\p{Cc}\u00ad\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]|^ | $/gu;
  return key.replace(hidden, (char) => names[char] ?? `\\u{${char.charCodeAt(0).toString(16)}}`);
}

const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat('en', { notation: 'compact', maximumFractionDigits: 1 });

/** @param {number} number */
const count = (number) => (number < 100000 ? whole : short).format(number);

/** @param {number} number */
function bytes(number) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  let unit = 0;
  for (; number >= 1024 && unit < units.length - 1; unit++) number /= 1024;
  return `${number >= 10 || unit === 0 ? Math.round(number) : number.toFixed(1)} ${units[unit]}`;
}
