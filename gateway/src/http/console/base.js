'use strict';

const find = (id) => document.getElementById(id);

/** Makes an element. Strings become text and never markup, so keys and values may hold anything. */
function make(tag, properties = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(properties)) {
    if (name.startsWith('on')) element.addEventListener(name.slice(2), value);
    else if (name in element) element[name] = value;
    else element.setAttribute(name, value);
  }
  element.append(...children);
  return element;
}

/** Sets a text that may be read out, and is read out again only if it has changed. */
function tell(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/** What the node, or the browser, says in place of an answer. */
class Refusal extends Error {
  constructor(code, message, retryable) {
    super(message);
    this.code = code;
    this.retryable = retryable;
  }
}

/** How often, and after what pause, something is tried again that was surely not done: elections are over within it. */
const TRIES = 8;
const PAUSE_MS = 400;

const pause = (ms) => new Promise((done) => { setTimeout(done, ms); });

/** Asks the node; a body is sent as JSON unless it is text. */
async function ask(method, path, body) {
  for (let run = 1; ; run++) {
    try {
      return await askOnce(method, path, body);
    } catch (refusal) {
      if (refusal.code !== 'unavailable' || run === TRIES) throw refusal;
      await pause(PAUSE_MS);
    }
  }
}

async function askOnce(method, path, body, timeoutMs = 15000) {
  const options = { method, cache: 'no-store', signal: AbortSignal.timeout(timeoutMs) };
  if (body !== undefined) options.body = typeof body === 'string' ? body : JSON.stringify(body);
  let response;
  let text;
  try {
    response = await fetch(path, options);
    text = await response.text();
  } catch {
    throw new Refusal('unreachable', 'the node is not responding', true);
  }
  if (response.status === 401 && path !== SESSION) {
    await signIn();
    return askOnce(method, path, body, timeoutMs);
  }
  const isJson = /json/.test(response.headers.get('content-type') ?? '');
  const answer = isJson ? JSON.parse(text) : text;
  if (response.ok) return answer;
  throw new Refusal(answer.code ?? 'invalid', answer.detail ?? `${response.status} ${response.statusText}`, answer.retryable);
}

const SESSION = '/session';

/** Settles when somebody has signed in; one question for all requests that wait for it. */
let signingIn = null;

function signIn() {
  signingIn ??= new Promise((done) => {
    const dialog = find('sign-in');
    const submit = async (event) => {
      event.preventDefault();
      try {
        await askOnce('POST', SESSION, { user: find('user').value, password: find('password').value });
      } catch (refusal) {
        tell(find('refused'), refusal.message);
        return;
      }
      find('password').value = '';
      tell(find('refused'), '');
      find('sign-out').hidden = false;
      dialog.removeEventListener('submit', submit);
      dialog.close();
      signingIn = null;
      done();
    };
    dialog.addEventListener('submit', submit);
    dialog.showModal();
  });
  return signingIn;
}

find('sign-in').addEventListener('cancel', (event) => event.preventDefault());
find('sign-out').addEventListener('click', async () => {
  await ask('DELETE', SESSION);
  location.reload();
});

/** Operations that are done together or not at all. Keys stand in the body, where `..` is a key like any other. */
const batch = (...ops) => ask('POST', '/batch', { ops });

/** A key as people can tell it from others: what cannot be seen, or turns the text around, is written out. */
function visible(key) {
  const hidden = /[\u0000-\u001f\u007f-\u009f\u00ad\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]|^ | $/gu;
  return key.replace(hidden, (char) => {
    const names = { '\n': '\\n', '\r': '\\r', '\t': '\\t', ' ': '\u2423' };
    return names[char] ?? `\\u{${char.codePointAt(0).toString(16)}}`;
  });
}

const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat('en', { notation: 'compact', maximumFractionDigits: 1 });
const count = (number) => (number < 100000 ? whole : short).format(number);

function bytes(number) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  let unit = 0;
  for (; number >= 1024 && unit < units.length - 1; unit++) number /= 1024;
  return `${number >= 10 || unit === 0 ? Math.round(number) : number.toFixed(1)} ${units[unit]}`;
}
