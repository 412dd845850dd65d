/* The editor of one key. It writes only over the version that it has shown. */
/* global field, tell, visible, bytes, ask, session, keyList, listKeys, showKeys, BINARY, transaction, readInTransaction, writeInTransaction */
/* exported openKey, changeKeyspace */

/**
 * A value that is not text is in `value_base64`. An uncommitted write has no version, and its `ttl_ms` instead of an expiry time.
 * @typedef {{ value?: string, value_base64?: string, version: string | null, expires_ms?: number, ttl_ms?: number }} Stored
 *
 * A null `value` deletes the key. `over` is the value that the editor has shown, or null for a new key.
 * @typedef {{ keyspace: string, key: string, value: string | null, over: Stored | null, ttl_ms?: number, expires_ms?: number }} KeyWrite
 */

/** A longer value is not shown, because a text field would freeze the page. */
const VALUE_CHARS_MAX = 256 << 10;

/** The part of a binary value that is shown. */
const BASE64_CHARS_MAX = 4096;

/** A version has its time in milliseconds above these bits. */
const VERSION_COUNTER_BITS = 18n;

const editor = {
  /** @type {{ key: string, stored: Stored, isEditable: boolean } | null} */
  opened: null,
  /** The text of the value field before the user's edit. */
  original: '',
  isBusy: false,
};

/** A text field has only line feeds, so this restores the value's own line ends. */
const typedValue = () => field('value').value.replaceAll('\n', editor.opened?.stored.value?.includes('\r\n') ? '\r\n' : '\n');

const hasEdit = () => field('value').value !== editor.original || field('key').value !== '' || field('ttl').value !== '';

/** Whether the editor is idle, and has no edit that the user wants to keep. */
const mayLeaveKey = () => !editor.isBusy && (!hasEdit() || confirm('Discard your unsaved changes?'));

/** @param {string} text */
function say(text, isBad = false) {
  tell(find('said'), text);
  find('said').className = isBad ? 'bad' : '';
}

function arrangeEditor() {
  const { opened, isBusy } = editor;
  find('naming').hidden = opened !== null;
  find('opened').hidden = find('delete').hidden = find('new').hidden = opened === null;
  find('name').textContent = visible(opened?.key ?? '');
  find('browser').ariaBusy = String(isBusy);
  for (const id of ['key', 'value', 'ttl']) field(id).readOnly = isBusy || opened?.isEditable === false;
  field('ttl').placeholder = opened ? 'unchanged' : "the keyspace's default";
  field('save').disabled = opened?.isEditable === false;
  showKeys();
}

/** Ignores all input while `work` runs, so that a second click repeats nothing and no typing is overwritten. @param {() => Promise<void>} work */
async function whileBusy(work) {
  editor.isBusy = true;
  arrangeEditor();
  try {
    await work();
  } finally {
    editor.isBusy = false;
    arrangeEditor();
  }
}

function closeKey() {
  editor.opened = null;
  editor.original = field('value').value = field('key').value = field('ttl').value = find('about').textContent = '';
  say('');
  arrangeEditor();
}

/** @param {string} key @param {Stored} stored */
function showKey(key, stored) {
  const { value, value_base64: base64 = '', version, expires_ms: expires } = stored;
  closeKey();
  editor.opened = { key, stored, isEditable: false };
  const isTooLarge = value !== undefined && value.length > VALUE_CHARS_MAX;
  field('value').value = isTooLarge ? '' : value ?? base64.slice(0, BASE64_CHARS_MAX);
  editor.original = field('value').value;
  editor.opened.isEditable = typedValue() === value;

  const size = value === undefined ? atob(base64).length : new TextEncoder().encode(value).length;
  const expiry = expires === undefined ? 'never expires' : `expires ${new Date(expires).toLocaleString()}`;
  const written = version && new Date(Number(BigInt(version) >> VERSION_COUNTER_BITS)).toLocaleString();
  const binary = `not text (${base64.length > BASE64_CHARS_MAX ? 'its start is ' : ''}shown in base64)`;
  const obstacle = value === undefined ? binary : isTooLarge ? 'too large for this page' : 'mixed line endings';
  find('about').textContent = `${bytes(size)}, ${version ? `written ${written}, ${expiry}, version ${version}` : 'not committed'}`
    + (editor.opened.isEditable ? '' : `. It cannot be changed here: ${obstacle}.`);
}

/** Shows a key's current value. Returns false if it has none. @param {string} key */
async function loadKey(key) {
  const { keyspace } = keyList;
  const stored = transaction.state === 'none'
    ? (await ask('POST', '/batch', { body: { ops: [{ op: 'get', key, keyspace }] } })).results[0]
    : await readInTransaction(keyspace, key);
  if (stored === null || stored.value === null) return false;
  showKey(key, stored);
  return true;
}

/** @param {string} key */
function openKey(key) {
  if (key.startsWith(BINARY)) return say('This key is not text, so it cannot be opened here.', true);
  if (!mayLeaveKey()) return;
  whileBusy(async () => {
    closeKey();
    try {
      if (!await loadKey(key)) say(`${visible(key)} does not exist.`, true);
    } catch (/** @type {any} */ refusal) {
      say(`Read failed: ${refusal.message}`, true);
    }
  });
}

/** Returns false if the editor must stay in its keyspace. @param {string} keyspace */
function changeKeyspace(keyspace) {
  if (!mayLeaveKey()) return false;
  keyList.keyspace = keyspace;
  closeKey();
  return true;
}

/** Commits one write. It has an ID, because a browser resends a request by itself if an idle connection breaks. @param {KeyWrite} write */
async function writeAlone({ value, over, ...target }) {
  const { id } = await ask('POST', '/batch/id').catch((refusal) => Promise.reject(new Error(refusal.message)));
  const op = { ...target, ...(value === null ? { op: 'delete' } : { op: 'put', value }), ...(over ? { if_version: over.version } : { if_absent: true }) };
  await ask('POST', '/batch', { body: { id, ops: [op] } });
}

/** The typed TTL. Without one, an opened key keeps its own. @param {Stored | null} over */
function lifetime(over) {
  if (field('ttl').value !== '') return { ttl_ms: Math.ceil(field('ttl').valueAsNumber * 1000) };
  if (over?.expires_ms !== undefined) return { expires_ms: over.expires_ms };
  return { ttl_ms: over?.version ? 0 : over?.ttl_ms };
}

/** Saves the editor's key, or deletes it. @param {string | null} value */
async function writeKey(value) {
  const [key, over] = [editor.opened?.key ?? field('key').value, editor.opened?.stored ?? null];
  const isAlone = transaction.state === 'none';
  say(value === null ? 'Deleting' : 'Saving');
  try {
    await (isAlone ? writeAlone : writeInTransaction)({ keyspace: keyList.keyspace, key, value, over, ...(value !== null && lifetime(over)) });
  } catch (/** @type {any} */ { code, message, isOutcomeUnknown }) {
    if (isOutcomeUnknown) return say(`Outcome unknown: ${message}. Open the key again to see whether it has changed.`, true);
    const mismatch = over ? 'the key was modified after you opened it. Reopen it to see the current value.' : 'the key already exists.';
    return say(`Not applied: ${code === 'condition_failed' ? mismatch : message}`, true);
  }

  closeKey();
  let done = `${value === null ? `Deleted ${visible(key)}` : 'Saved'}${isAlone ? '' : ' in the transaction'}`;
  if (value !== null) {
    done += await loadKey(key).then((exists) => (exists ? '' : ', but the key no longer exists'), ({ message }) => `, but it cannot be read: ${message}`);
  }
  say(done);
  listKeys();
}

find('editor').addEventListener('submit', (event) => {
  event.preventDefault();
  if (!editor.isBusy && editor.opened?.isEditable !== false) whileBusy(() => writeKey(typedValue()));
});

find('delete').addEventListener('click', () => {
  if (!editor.isBusy && editor.opened && confirm(`Delete ${visible(editor.opened.key)}?`)) whileBusy(() => writeKey(null));
});

find('new').addEventListener('click', () => {
  if (!mayLeaveKey()) return;
  closeKey();
  find('key').focus();
});

find('value').addEventListener('keydown', (event) => {
  if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) /** @type {HTMLFormElement} */ (find('editor')).requestSubmit();
});

window.addEventListener('beforeunload', (event) => {
  if (!session.hasEnded && (hasEdit() || transaction.state !== 'none' && transaction.writes.size > 0)) event.preventDefault();
});
