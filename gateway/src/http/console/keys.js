/* The list of keys, which follows the writes of all clients. */
/* global field, make, notify, visible, ask, cluster, editor, openKey, changeKeyspace, pendingWrites */
/* exported BINARY */

const KEYS_PER_PAGE = 100;

/** A refresh reloads at most this many of the listed keys. */
const KEYS_REFRESHED_MAX = 10000;

/** The least time between two refreshes. */
const FOLLOW_MS = 2500;

/** A key that is not text is listed in base64 after this lone surrogate, which no text key contains. */
const BINARY = '\ud800';

const keyList = {
  keyspace: 'default',
  /** Null until the node has responded. @type {string[] | null} */
  keys: null,
  /** @type {string | null} */
  cursor: null,
  error: '',
  /** The sum of the partitions' applied indexes at the last refresh, and its time. */
  applied: -1,
  at: -FOLLOW_MS,
  turn: 0,
};

const keyButtons = () => [...find('entries').querySelectorAll('button')];

/** The keyspaces of SQL hold encoded rows, and are omitted. A failure is ignored, because the list of keys reports it too. */
async function listKeyspaces() {
  /** @type {{ keyspaces: { name: string }[] }} */
  const { keyspaces } = await ask('GET', '/admin/keyspaces').catch(() => ({ keyspaces: [] }));
  const own = keyspaces.map(({ name }) => name).filter((name) => !name.startsWith('sql-'));
  const names = [...new Set(['default', keyList.keyspace, ...own])].sort();
  const listed = [...find('keyspace').querySelectorAll('option')].map(({ value }) => value);
  if (keyspaces.length === 0 || names.join() === listed.join()) return;
  find('keyspace').replaceChildren(...names.map((name) => make('option', { value: name, selected: name === keyList.keyspace }, name)));
}

/** Reloads the listed keys, or appends the page at a cursor. @param {string | null} cursor */
async function listKeys(cursor = null) {
  const [turn, before, prefix] = [++keyList.turn, keyList.keys ?? [], field('prefix').value];
  const limit = cursor ? KEYS_PER_PAGE : Math.max(KEYS_PER_PAGE, Math.min(before.length, KEYS_REFRESHED_MAX));
  const query = new URLSearchParams({ keyspace: keyList.keyspace, keys_only: 'true', limit: String(limit), ...(prefix && { prefix }), ...(cursor && { cursor }) });
  let update;
  try {
    /** @type {{ entries: { key?: string, key_base64?: string }[], cursor: string | null }} */
    const page = await ask('GET', `/keys?${query}`);
    const found = page.entries.map((entry) => entry.key ?? BINARY + entry.key_base64);
    update = { keys: cursor ? [...before, ...found] : found, cursor: page.cursor, error: '' };
  } catch (/** @type {any} */ refusal) {
    update = { keys: null, cursor: null, error: `The keys cannot be listed: ${refusal.message}`, applied: -1 };
  }
  if (turn !== keyList.turn) return;
  Object.assign(keyList, update);
  showKeys();
}

/** Lists the keys from the start, after the keyspace or the prefix has changed. */
function restartKeys() {
  Object.assign(keyList, { keys: null, cursor: null, error: '' });
  showKeys();
  listKeys();
}

/** The new keys of the open transaction come first. */
function showKeys() {
  const [entries, prefix, pending] = [find('entries'), field('prefix').value, pendingWrites(keyList.keyspace)];
  const stored = keyList.keys ?? [];
  const keys = [...[...pending.keys()].filter((key) => key.startsWith(prefix) && !stored.includes(key)), ...stored];
  const shown = keyButtons().map(({ dataset }) => dataset.key);
  if (JSON.stringify(shown) !== JSON.stringify(keys)) {
    const focused = keyButtons().find((button) => button === document.activeElement)?.dataset.key;
    const scrolled = entries.scrollTop;
    entries.replaceChildren(...keys.map((key) => {
      const label = key.startsWith(BINARY) ? `(base64) ${key.slice(1)}` : visible(key);
      return make('li', {}, make('button', { type: 'button', 'data-key': key, onclick: () => openKey(key) }, label));
    }));
    entries.scrollTop = scrolled;
    keyButtons().find(({ dataset }) => dataset.key === focused)?.focus();
  }

  const buttons = keyButtons();
  buttons.forEach((button, at) => {
    const write = pending.get(keys[at]);
    button.ariaCurrent = keys[at] === editor.opened?.key ? 'true' : null;
    button.className = write ? (write.value === null ? 'deleted' : 'written') : '';
  });
  letTabReach(buttons.find((button) => button === document.activeElement) ?? buttons.find(({ ariaCurrent }) => ariaCurrent) ?? buttons[0]);
  find('more').hidden = keyList.cursor === null;
  const none = prefix ? `No key starts with ${visible(prefix)}` : 'There are no keys yet. Save the first one here.';
  notify('none', keyList.error || (keyList.keys && keys.length === 0 && keyList.cursor === null ? none : ''));
}

/** The list is one stop of the Tab key; arrows move within it. @param {EventTarget | null} reached */
function letTabReach(reached) {
  for (const button of keyButtons()) button.tabIndex = button === reached ? 0 : -1;
}

find('prefix').addEventListener('input', restartKeys);
find('keyspace').addEventListener('focus', listKeyspaces);
find('keyspace').addEventListener('change', () => {
  if (changeKeyspace(field('keyspace').value)) restartKeys();
  else field('keyspace').value = keyList.keyspace;
});
find('more').addEventListener('click', () => listKeys(keyList.cursor));
find('entries').addEventListener('focusin', ({ target }) => {
  if (target instanceof HTMLButtonElement) letTabReach(target);
});
find('entries').addEventListener('keydown', (event) => {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (!step) return;
  event.preventDefault();
  const buttons = keyButtons();
  buttons[buttons.findIndex((button) => button === event.target) + step]?.focus();
});

cluster.listeners.push(({ partitions }) => {
  const applied = partitions.reduce((sum, partition) => sum + (partition.id === 0 ? 0 : partition.applied), 0);
  if (applied === keyList.applied || performance.now() - keyList.at < FOLLOW_MS) return;
  Object.assign(keyList, { applied, at: performance.now() });
  listKeys();
  listKeyspaces();
});
