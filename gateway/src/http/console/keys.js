/* Keys: a list that follows what is written, and an editor that saves only over what it has shown. */

const PAGE = 100;
/** Larger values are left to programs: a text field is no place for them. */
const VALUE_CHARS_MAX = 256 << 10;

/** Between two looks for keys that others have written. */
const FOLLOW_MS = 2500;

const keys = { listed: [], cursor: null, open: null, applied: -1, asked: 0, at: -FOLLOW_MS };

const keyspace = () => find('keyspace').value;

/** The keyspaces of SQL hold encoded rows, which are not for this editor. */
async function listKeyspaces() {
  const { keyspaces } = await ask('GET', '/admin/keyspaces');
  const chosen = keyspace();
  const names = [...new Set(['default', chosen, ...keyspaces.map(({ name }) => name).filter((name) => !name.startsWith('sql-'))])].sort();
  if (names.join() === [...find('keyspace').options].map((option) => option.value).join()) return;
  find('keyspace').replaceChildren(...names.map((name) => make('option', { value: name, selected: name === chosen }, name)));
}

/** A key that is not text cannot be opened here. It is listed in base64, in a form that no text key has: a lone surrogate marks it. */
const BINARY = '\ud800';

async function list(more) {
  const turn = ++keys.asked;
  const query = new URLSearchParams({ keyspace: keyspace(), keys_only: 'true', limit: more ? PAGE : Math.max(PAGE, Math.min(keys.listed.length, 10000)) });
  if (find('prefix').value) query.set('prefix', find('prefix').value);
  if (more) query.set('cursor', keys.cursor);
  try {
    const page = await ask('GET', `/keys?${query}`);
    // Somebody has typed on.
    if (turn !== keys.asked) return;
    const found = page.entries.map((entry) => entry.key ?? BINARY + entry.key_base64);
    keys.listed = more ? [...keys.listed, ...found] : found;
    keys.cursor = page.cursor;
    showList();
  } catch (refusal) {
    if (turn === keys.asked) showNone(`The keys cannot be listed: ${refusal.message}`);
    keys.applied = -1;
  }
}

function showList() {
  const entries = find('entries');
  const shown = [...entries.children].map((entry) => entry.key);
  if (shown.length !== keys.listed.length || shown.some((key, at) => key !== keys.listed[at])) {
    const focused = entries.contains(document.activeElement) ? document.activeElement.parentElement.key : null;
    const scrolled = entries.scrollTop;
    entries.replaceChildren(...keys.listed.map((key) => {
      const label = key.startsWith(BINARY) ? `(base64) ${key.slice(1)}` : visible(key);
      const entry = make('li', {}, make('button', { type: 'button', onclick: () => open(key) }, label));
      entry.key = key;
      return entry;
    }));
    entries.scrollTop = scrolled;
    if (focused !== null) [...entries.children].find((entry) => entry.key === focused)?.firstChild.focus();
  }
  const buttons = [...entries.querySelectorAll('button')];
  const opened = buttons.find((button) => button.parentElement.key === keys.open?.key);
  buttons.forEach((button) => button.removeAttribute('aria-current'));
  opened?.setAttribute('aria-current', 'true');
  letTabReach(buttons.find((button) => button === document.activeElement) ?? opened ?? buttons[0]);
  find('more').hidden = keys.cursor === null;
  const prefix = find('prefix').value;
  showNone(keys.listed.length ? '' : prefix ? `No key starts with ${visible(prefix)}` : 'There are no keys yet. Save the first one here.');
}

/** The list is one stop of the Tab key; arrows go through it. */
function letTabReach(reached) {
  for (const button of find('entries').querySelectorAll('button')) button.tabIndex = button === reached ? 0 : -1;
}

function showNone(text) {
  find('none').textContent = text;
  find('none').hidden = !text;
}

/** What the text field holds, as bytes of the value: fields know only one kind of line end. */
const typed = () => (keys.open?.crlf ? find('value').value.replaceAll('\n', '\r\n') : find('value').value);

async function open(key, message = '') {
  if (key.startsWith(BINARY)) return say('This key is not text, so it cannot be opened here.', true);
  try {
    const from = keyspace();
    const { results: [found] } = await batch({ op: 'get', key, keyspace: from });
    if (from !== keyspace()) return;
    if (found.value === null) {
      say('The key no longer exists.', true);
      return list();
    }
    show(key, found);
    say(message);
  } catch (refusal) {
    say(`Read failed: ${refusal.message}`, true);
  }
}

function show(key, { value, value_base64: base64, version, expires_ms: expires }) {
  const text = value ?? '';
  keys.open = { key, version, expires, crlf: text.includes('\r\n') };
  const field = find('value');
  field.value = text.length > VALUE_CHARS_MAX ? '' : text;
  const size = value === undefined ? Math.floor((base64.length * 3) / 4) - (base64.match(/=*$/)[0].length) : new TextEncoder().encode(text).length;
  const isFaithful = value !== undefined && typed() === text;
  field.readOnly = !isFaithful;
  const why = value === undefined ? 'not text' : text.length > VALUE_CHARS_MAX ? 'too large for this page' : 'mixed line endings';
  if (value === undefined) field.value = base64.slice(0, 4096);
  // A version is a time: its high bits are milliseconds.
  const written = new Date(Number(BigInt(version) >> 18n)).toLocaleString();
  const expiry = expires === undefined ? 'never expires' : `expires ${new Date(expires).toLocaleString()}`;
  find('ttl').value = '';
  find('about').textContent = `${bytes(size)}, written ${written}, ${expiry}, version ${version}${isFaithful ? '' : `. It cannot be changed here: ${why}${value === undefined ? ' (shown in base64)' : ''}.`}`;
  arrange();
}

function arrange() {
  const isOpen = keys.open !== null;
  find('naming').hidden = isOpen;
  find('opened').hidden = find('delete').hidden = find('new').hidden = !isOpen;
  find('name').textContent = isOpen ? visible(keys.open.key) : '';
  find('ttl').placeholder = isOpen ? 'unchanged' : "the keyspace's default";
  find('save').disabled = find('value').readOnly;
  showList();
}

function close() {
  keys.open = null;
  find('value').value = find('key').value = find('ttl').value = find('about').textContent = '';
  find('value').readOnly = false;
  arrange();
}

function say(text, isBad = false) {
  const said = find('said');
  said.textContent = text;
  said.className = isBad ? 'bad' : '';
}

async function change(op, done) {
  try {
    const from = keyspace();
    await batch({ ...op, keyspace: from });
    if (from === keyspace()) await done();
    await list();
  } catch (refusal) {
    const words = {
      condition_failed: keys.open ? 'Not applied: the key was modified after you opened it. Reopen it to see the current value.' : 'Not saved: the key already exists.',
      unknown: `Outcome unknown: ${refusal.message}`,
    };
    say(words[refusal.code] ?? `Not applied: ${refusal.message}`, true);
  }
}

/** The TTL that was typed; without one, an open key keeps its expiry time. */
function lifetime() {
  if (find('ttl').value !== '') return { ttl_ms: Math.ceil(find('ttl').valueAsNumber * 1000) };
  if (!keys.open) return {};
  return keys.open.expires === undefined ? { ttl_ms: 0 } : { expires_ms: keys.open.expires };
}

find('editor').addEventListener('submit', (event) => {
  event.preventDefault();
  const value = typed();
  const key = keys.open?.key ?? find('key').value;
  const condition = keys.open ? { if_version: keys.open.version } : { if_absent: true };
  change({ op: 'put', key, value, ...condition, ...lifetime() }, () => open(key, 'Saved'));
});

find('delete').addEventListener('click', () => {
  const { key, version } = keys.open;
  change({ op: 'delete', key, if_version: version }, () => {
    close();
    say(`Deleted ${visible(key)}`);
  });
});

find('new').addEventListener('click', () => {
  close();
  say('');
  find('key').focus();
});

find('value').addEventListener('keydown', (event) => {
  if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) find('editor').requestSubmit();
});

find('prefix').addEventListener('input', () => {
  keys.listed = [];
  list();
});

find('keyspace').addEventListener('change', () => {
  keys.listed = [];
  close();
  say('');
  list();
});

// The list of keys reports a node that does not answer.
find('keyspace').addEventListener('focus', () => listKeyspaces().catch(() => {}));

find('more').addEventListener('click', () => list(true));

find('entries').addEventListener('focusin', ({ target }) => {
  if (target.matches('button')) letTabReach(target);
});

find('entries').addEventListener('keydown', (event) => {
  const step = { ArrowDown: 'nextElementSibling', ArrowUp: 'previousElementSibling' }[event.key];
  if (!step) return;
  event.preventDefault();
  event.target.closest('li')[step]?.firstChild.focus();
});

// The list is asked for again when something was written anywhere.
cluster.listeners.push(({ partitions }) => {
  const applied = partitions.reduce((sum, partition) => sum + (partition.id === 0 ? 0 : partition.applied), 0);
  if (applied === keys.applied || performance.now() - keys.at < FOLLOW_MS) return;
  keys.applied = applied;
  keys.at = performance.now();
  list();
  listKeyspaces().catch(() => {});
});
