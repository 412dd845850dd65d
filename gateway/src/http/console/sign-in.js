/* Signs the user in and out. A loaded page serves one user: when the session ends, the page is emptied and loaded again. */
/* global field, tell, notify, exchange, pause */
/* exported startSession */

/**
 * The reply of `GET /session`.
 * @typedef {{ user: string | null, method: 'cookie' | 'certificate' | 'header' | null, expires_in_ms: number | null,
 *   encrypted: boolean, read_only: string | null }} Identity
 */

const SESSION = '/session';
const SESSION_CHECK_MS = 2000;

/** The key in the browser's storage that marks a sign-out until the node has confirmed it. All tabs see it, and it survives a reload. */
const SIGNING_OUT = 'trandb-signing-out';

/** @type {Record<string, string>} */
const browserStorage = (() => {
  try {
    return localStorage ?? {};
  } catch {
    return {};
  }
})();

const session = {
  /** @type {Identity | null} */
  identity: null,
  endsAt: Infinity,
  hasEnded: false,
  openGate: () => {},
  /** Settled exactly while the user is signed in. */
  gate: Promise.resolve(),
  /** The page before it has shown any data. */
  emptyBody: /** @type {Node} */ (document.body),
};
session.gate = new Promise((done) => { session.openGate = () => done(undefined); });

/** Resolves once the node accepts the browser's requests. */
async function startSession() {
  session.emptyBody = document.body.cloneNode(true);
  if (browserStorage[SIGNING_OUT]) endSession();

  let remark = history.state?.remark ?? '';
  history.replaceState(null, '');
  while (!session.identity && !session.hasEnded) {
    try {
      const { json } = await exchange('GET', SESSION);
      if (!session.hasEnded) showIdentity(json);
    } catch (/** @type {any} */ refusal) {
      if (session.hasEnded) break;
      if (refusal.code === 'unauthenticated') {
        await signIn(remark);
        remark = 'The session has ended at once. Does the browser accept cookies?';
      } else {
        notify('lost', `Cannot connect: ${refusal.message}.`);
        await pause(SESSION_CHECK_MS);
      }
    }
  }
  await session.gate;
  watchSession();
}

/** Shows the form until the node has accepted a password. @param {string} remark @returns {Promise<void>} */
function signIn(remark) {
  const form = find('sign-in');
  notify('lost', '');
  tell(find('health'), 'Signed out');
  tell(find('refused'), remark);
  form.hidden = false;
  find('user').focus();
  return new Promise((done) => {
    form.onsubmit = async (event) => {
      event.preventDefault();
      try {
        await exchange('POST', SESSION, { body: { user: field('user').value, password: field('password').value } });
        delete browserStorage[SIGNING_OUT];
        field('password').value = '';
        form.hidden = true;
        done();
      } catch (/** @type {any} */ refusal) {
        tell(find('refused'), refusal.message);
      }
    };
  });
}

/** @param {Identity} identity */
function showIdentity(identity) {
  const { user, method, expires_in_ms: lasts, read_only: readOnly } = identity;
  Object.assign(session, { identity, endsAt: Date.now() + (lasts ?? Infinity) });
  // The browser sends a certificate or a header by itself, so the page cannot sign those out.
  const source = { cookie: '', certificate: ', by client certificate', header: ', by Authorization header' }[method ?? 'cookie'];
  notify('account', user === null ? '' : user + source);
  find('sign-out').hidden = method !== 'cookie';
  notify('read-only', readOnly === null ? '' : `${readOnly[0].toUpperCase()}${readOnly.slice(1)}.`);
  document.body.classList.remove('signed-out');
  session.openGate();
}

/** Ends the session if it has expired, if the node no longer accepts it, or if the node now takes the browser for another user. */
async function checkSession() {
  let isOver = Date.now() >= session.endsAt;
  try {
    const { json: current } = await exchange('GET', SESSION, { timeoutMs: isOver ? SESSION_CHECK_MS : undefined });
    isOver = current.user !== session.identity?.user || current.method !== session.identity?.method;
    if (!isOver && !session.hasEnded) showIdentity(current);
  } catch (/** @type {any} */ refusal) {
    isOver ||= refusal.code === 'unauthenticated';
  }
  if (isOver) endSession(session.identity?.user ? 'Your session has ended.' : '');
}

/** Also runs in a hidden tab, which sends no other requests. */
async function watchSession() {
  for (;;) {
    await pause(SESSION_CHECK_MS);
    await session.gate;
    await checkSession();
  }
}

/** Empties the page at once, and reloads it when the node responds. @param {string} remark Shown in the sign-in form. */
async function endSession(remark = '') {
  if (session.hasEnded) return;
  Object.assign(session, { hasEnded: true, gate: new Promise(() => {}) });
  document.body.replaceWith(session.emptyBody);
  tell(find('health'), 'Signed out');
  history.replaceState({ remark }, '');

  for (;;) {
    const isSigningOut = Boolean(browserStorage[SIGNING_OUT]);
    try {
      await (isSigningOut ? exchange('DELETE', SESSION) : exchange('GET', '/healthz'));
      if (isSigningOut) delete browserStorage[SIGNING_OUT];
      return location.reload();
    } catch (/** @type {any} */ { message }) {
      const unconfirmed = `The node has not confirmed the sign-out: ${message}. Until it does, the browser's cookie remains valid.`;
      notify('lost', `${isSigningOut ? unconfirmed : `The session has ended, and ${message}.`} Retrying.`);
      await pause(SESSION_CHECK_MS);
    }
  }
}

find('sign-out').addEventListener('click', () => {
  browserStorage[SIGNING_OUT] = 'true';
  endSession();
});

window.addEventListener('storage', ({ key, newValue }) => {
  if (key === SIGNING_OUT && newValue && session.identity) endSession();
});

// A page that returns from the browser's back-forward cache has missed the events of other tabs.
window.addEventListener('pageshow', ({ persisted }) => {
  if (persisted && session.identity) checkSession();
});
