/* Requests to the node, and their errors. */
/* global session, checkSession */
/* exported ask */

/**
 * A `body` is sent as JSON unless it is text.
 * @typedef {{ body?: string | object, signal?: AbortSignal, timeoutMs?: number }} Sending
 * @typedef {{ status: number, headers: Headers, content: ArrayBuffer, json: any }} Reply
 */

const TIMEOUT_MS = 15000;

/** The attempts of a request that fails with `unavailable`, and so had no effect. They outlast an election. */
const RETRY = { attempts: 8, pauseMs: 400 };

/** A failed request. Its code is one of the HTTP API, or `unreachable` if no reply of the node has arrived. */
class Refusal extends Error {
  /** @param {string} code @param {string} message */
  constructor(code, message) {
    super(message);
    this.code = code;
    this.isOutcomeUnknown = ['unreachable', 'unknown', 'internal'].includes(code);
  }
}

/** @param {number} ms */
const pause = (ms) => new Promise((done) => { setTimeout(done, ms); });

/**
 * Sends one request, whether or not the user is signed in. An error status with a plain JSON body is a regular reply.
 * @param {string} method @param {string} path @param {Sending} sending @returns {Promise<Reply>}
 */
async function exchange(method, path, { body, signal, timeoutMs = TIMEOUT_MS } = {}) {
  let reply;
  try {
    const text = typeof body === 'object' ? JSON.stringify(body) : body;
    const response = await fetch(path, { method, body: text, cache: 'no-store', signal: signal ?? AbortSignal.timeout(timeoutMs) });
    const { status, headers } = response;
    const content = await response.arrayBuffer();
    const isJson = content.byteLength > 0 && headers.get('content-type')?.includes('json');
    reply = { status, headers, content, json: isJson ? JSON.parse(new TextDecoder().decode(content)) : undefined };
  } catch {
    throw new Refusal('unreachable', 'the node is not responding');
  }

  if (reply.headers.get('content-type') === 'application/problem+json' && reply.json) throw new Refusal(reply.json.code, reply.json.detail);
  // A proxy may send an error of its own after it has forwarded the request.
  if (reply.status >= 400 && !reply.headers.has('x-request-id')) throw new Refusal('unreachable', `a proxy has answered with status ${reply.status}`);
  return reply;
}

/**
 * Sends a request of the signed-in user. It waits for the sign-in, and never settles once the session has ended.
 * @param {string} method @param {string} path @param {Sending} [sending] @returns {Promise<Reply>}
 */
async function send(method, path, sending) {
  for (let attempt = 1; ; attempt++) {
    await session.gate;
    try {
      return await exchange(method, path, sending);
    } catch (/** @type {any} */ refusal) {
      if (refusal.code === 'unauthenticated') await checkSession();
      if (refusal.code !== 'unavailable' || attempt === RETRY.attempts) throw refusal;
    } finally {
      await session.gate;
    }
    await pause(RETRY.pauseMs);
  }
}

/** Like `send`, but returns only the body, as JSON or as text. @param {string} method @param {string} path @param {Sending} [sending] */
async function ask(method, path, sending) {
  const { json, content } = await send(method, path, sending);
  return json ?? new TextDecoder().decode(content);
}
