/* A serializable transaction around the reads and writes of the key editor. */
/* global field, make, tell, visible, duration, Refusal, pause, ask, send, editor, hasEdit, mayLeaveKey, closeKey, whileBusy, listKeys, showKeys */
/* exported pendingWrites, readInTransaction, writeInTransaction */

/** The interval of the reads that keep the node's idle timeout from ending the transaction. */
const KEEP_ALIVE_MS = 2000;

/** The reads stop after this time without a step, because an open transaction holds back garbage collection. */
const UNUSED_MS_MAX = 15 * 60000;

/**
 * A `failed` transaction lasts until the user aborts it, so that a write meant for it is not committed alone.
 * @typedef {'none' | 'open' | 'failed' | 'unknown'} TransactionState
 */

const transaction = {
  /** @type {TransactionState} */
  state: 'none',
  /** The node's transaction begins with the first step. @type {string | null} */
  id: null,
  /** By their URLs. @type {Map<string, KeyWrite>} */
  writes: new Map(),
  /** The URL and the time of the latest read. Reading that key again cannot add a conflict. */
  latest: { url: '', at: 0 },
  /** A transaction takes one request at a time. @type {Promise<unknown>} */
  queue: Promise.resolve(),
};

/** @param {TransactionState} state @param {string} text */
function setTransaction(state, text, isBad = false) {
  transaction.state = state;
  tell(find('transaction-state'), text);
  find('transaction-state').className = isBad ? 'bad' : '';
  // The buttons keep their places, so that a double click cannot hit two of them.
  field('begin').disabled = state !== 'none';
  field('commit').disabled = state === 'none' || state === 'failed';
  field('abort').disabled = state === 'none' || state === 'unknown';
}

/** The uncommitted writes to a keyspace, by key. @param {string} keyspace */
function pendingWrites(keyspace) {
  const writes = transaction.state === 'open' ? [...transaction.writes.values()] : [];
  return new Map(writes.filter((write) => write.keyspace === keyspace).map((write) => [write.key, write]));
}

/** @param {string} verb @param {string} keyspace @param {string} key */
function noteStep(verb, keyspace, key, remark = '') {
  const place = keyspace === 'default' ? '' : ` in ${keyspace}`;
  find('steps').append(make('li', {}, `${verb} `, make('code', {}, visible(key)), place + remark));
}

/** Sends a request after the transaction's earlier ones. @param {string} method @param {string} url @param {string} [body] */
function sendInOrder(method, url, body) {
  const reply = transaction.queue.then(() => send(method, url, { body }));
  transaction.queue = reply.catch(() => {});
  return reply;
}

/** Releases the node's transaction. If that request fails, the idle timeout does so. */
function releaseTransaction() {
  if (transaction.id) send('POST', `/txn/${transaction.id}/abort`).catch(() => {});
  transaction.id = null;
}

/** @param {string} reason */
function failTransaction(reason) {
  releaseTransaction();
  setTransaction('failed', `Aborted: ${reason}. Nothing was written. Click Abort to leave the transaction.`, true);
  showKeys();
}

/** The URL of a key in the transaction, which begins on the node if necessary. @param {string} keyspace @param {string} key */
async function urlInTransaction(keyspace, key) {
  if (transaction.state === 'failed') throw new Error('the transaction has failed. Click Abort to leave it.');
  if (transaction.state === 'unknown') throw new Error("the transaction's outcome is unknown. Commit again to learn it.");
  if (key === '.' || key === '..') throw new Error('a browser cannot name this key in a URL. Change it outside a transaction.');
  transaction.id ??= (await ask('POST', '/txn')).id;
  return `/txn/${transaction.id}/keys/${encodeURIComponent(key)}?${new URLSearchParams({ keyspace })}`;
}

/** @param {ArrayBuffer} content */
function textOrBase64(content) {
  try {
    return { value: new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(content) };
  } catch {
    return { value_base64: btoa(Array.from(new Uint8Array(content), (byte) => String.fromCharCode(byte)).join('')) };
  }
}

/** Its error never has an unknown outcome. @param {string} keyspace @param {string} key @returns {Promise<Stored | null>} */
async function readStep(keyspace, key) {
  let url = '';
  let stored = null;
  try {
    url = await urlInTransaction(keyspace, key);
    const { headers, content } = await sendInOrder('GET', url);
    // A proxy that compresses responses makes the entity tag weak.
    const version = headers.get('etag')?.match(/\d+/)?.[0] ?? null;
    const expires = version && headers.get('x-trandb-ends');
    stored = { ...textOrBase64(content), version, expires_ms: expires ? Number(expires) : undefined, ttl_ms: transaction.writes.get(url)?.ttl_ms };
  } catch (/** @type {any} */ error) {
    if (error.code === 'conflict') failTransaction(error.message);
    if (error.code !== 'not_found') throw new Error(error.message, { cause: error });
  }
  transaction.latest = { url, at: Date.now() };
  return stored;
}

/** @param {string} keyspace @param {string} key */
async function readInTransaction(keyspace, key) {
  const stored = await readStep(keyspace, key);
  if (!pendingWrites(keyspace).has(key)) noteStep('Read', keyspace, key);
  return stored;
}

/** Checks the version with a read, so that the write has no condition and the browser may resend it. @param {KeyWrite} write */
async function writeInTransaction(write) {
  const { keyspace, key, value, over, expires_ms: expires } = write;
  if ((await readStep(keyspace, key))?.version !== over?.version) throw new Refusal('condition_failed', 'the key has another version');

  // These requests take no expiry time, so a key keeps the time that it has left.
  const [{ url }, ttl] = [transaction.latest, expires === undefined ? write.ttl_ms : Math.max(1, expires - Date.now())];
  try {
    await (value === null ? sendInOrder('DELETE', url) : sendInOrder('PUT', url + (ttl === undefined ? '' : `&ttl=${ttl}ms`), value));
  } catch (/** @type {any} */ error) {
    // A write that may be buffered must never commit.
    if (error.code === 'conflict' || error.isOutcomeUnknown) failTransaction(error.message);
    throw new Error(error.message, { cause: error });
  }
  transaction.writes.set(url, { ...write, ttl_ms: ttl });
  noteStep(value === null ? 'Delete' : 'Write', keyspace, key, ttl ? `, to expire ${duration(ttl / 1000)} after the commit` : '');
}

/** A repeated commit returns the outcome of the first. */
async function commitTransaction() {
  const wasUnknown = transaction.state === 'unknown';
  tell(find('transaction-state'), 'Committing');
  try {
    if (transaction.id) await sendInOrder('POST', `/txn/${transaction.id}/commit`);
    setTransaction('none', 'Committed');
  } catch (/** @type {any} */ { code, message, isOutcomeUnknown }) {
    if (code === 'conflict') setTransaction('none', `Aborted: ${message}. Nothing was written.`, true);
    else if (isOutcomeUnknown || wasUnknown) setTransaction('unknown', `Outcome unknown: ${message}. Commit again to learn it.`, true);
    else setTransaction('open', `Not committed: ${message}`, true);
  }
  listKeys();
}

async function keepTransactionAlive() {
  const { id, state, latest } = transaction;
  if (state !== 'open' || !latest.url || editor.isBusy) return;
  if (Date.now() - latest.at > UNUSED_MS_MAX) return failTransaction(`it was not used for ${duration(UNUSED_MS_MAX / 1000)}`);
  const { status } = await sendInOrder('HEAD', latest.url).catch(() => ({ status: 0 }));
  if (status !== 409) return;
  const { outcome, reason } = await ask('GET', `/txn/${id}`).catch(() => ({}));
  if (outcome === 'aborted' && transaction.id === id && transaction.state === 'open' && !editor.isBusy) failTransaction(reason);
}

find('begin').addEventListener('click', () => {
  if (editor.isBusy) return;
  // A value that was read earlier is not validated by the commit, unless it is overwritten.
  if (!hasEdit()) closeKey();
  Object.assign(transaction, { id: null, writes: new Map(), latest: { url: '', at: 0 } });
  find('steps').replaceChildren();
  setTransaction('open', 'Open. Other clients see its writes only after the commit.');
  find('prefix').focus({ preventScroll: true });
});

find('commit').addEventListener('click', () => {
  if (!mayLeaveKey()) return;
  closeKey();
  whileBusy(commitTransaction);
});

find('abort').addEventListener('click', () => {
  if (!mayLeaveKey()) return;
  releaseTransaction();
  setTransaction('none', 'Aborted. Nothing was written.');
  closeKey();
});

(async () => {
  for (;;) await pause(KEEP_ALIVE_MS).then(keepTransactionAlive);
})();
