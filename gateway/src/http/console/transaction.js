/* A transaction to try, request by request. */

const ACCOUNTS = ['demo/alice', 'demo/bob'];
const RUNS_MAX = 10;

const path = (key) => `/keys/${encodeURIComponent(key)}`;

/** One request of a transaction, noted with its answer. */
async function step(who, method, where, body) {
  const began = performance.now();
  const note = (answer, isBad) => {
    const took = `${Math.max(1, Math.round(performance.now() - began))} ms`;
    const line = make('li', { className: isBad ? 'bad' : '' }, make('span', { className: 'who' }, who),
      make('code', {}, `${method} ${where}${body === undefined ? '' : ` ${body}`}`), make('span', {}, answer), make('span', { className: 'number' }, took));
    find('steps').append(line);
  };
  try {
    const answer = await ask(method, where, body);
    note(answer.id ?? answer.outcome ?? (typeof answer === 'string' && answer ? answer : 'OK'), false);
    return answer;
  } catch (refusal) {
    note(`${refusal.code}: ${refusal.message}`, true);
    throw refusal;
  }
}

/** Reads both accounts, writes both, and does so again when another transaction was faster. */
async function transfer(who, amount) {
  for (let run = 1; run <= RUNS_MAX; run++) {
    try {
      const { id } = await step(who, 'POST', '/txn');
      const within = (key) => `/txn/${id}${path(key)}`;
      const balances = [];
      for (const key of ACCOUNTS) balances.push(Number(await step(who, 'GET', within(key))));
      await step(who, 'PUT', within(ACCOUNTS[0]), String(balances[0] - amount));
      await step(who, 'PUT', within(ACCOUNTS[1]), String(balances[1] + amount));
      return await step(who, 'POST', `/txn/${id}/commit`);
    } catch (refusal) {
      if (refusal.code !== 'conflict') throw refusal;
    }
  }
  throw new Refusal('conflict', `aborted by a conflict ${RUNS_MAX} times`, true);
}

async function showAccounts() {
  const { results } = await batch(...ACCOUNTS.map((key) => ({ op: 'get', key })));
  const balances = results.map((found) => found.value ?? '100');
  const shown = [['Alice', balances[0]], ['Bob', balances[1]], ['Total', String(Number(balances[0]) + Number(balances[1]))]];
  find('accounts').replaceChildren(...shown.map(([name, value]) => make('div', {}, make('dt', {}, name), make('dd', {}, value))));
  return results.map((found) => found.value !== null);
}

async function run(...transfers) {
  const buttons = [find('transfer'), find('transfers')];
  buttons.forEach((button) => { button.disabled = true; });
  find('steps').replaceChildren();
  try {
    const [alice, bob] = await showAccounts();
    if (!alice || !bob) await batch(...ACCOUNTS.map((key) => ({ op: 'put', key, value: '100' })));
    await Promise.allSettled(transfers.map((who) => transfer(who, 10)));
    await showAccounts();
  } catch (refusal) {
    find('steps').append(make('li', { className: 'bad' }, refusal.message));
  } finally {
    buttons.forEach((button) => { button.disabled = false; });
  }
}

cluster.listeners.push(() => {
  if (!find('accounts').children.length) showAccounts().catch(() => {});
});
find('transfer').addEventListener('click', () => run(''));
find('transfers').addEventListener('click', () => run('A', 'B'));
