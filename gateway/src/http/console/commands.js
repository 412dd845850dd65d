/* Commands with this node's own addresses, to be copied, and the start of the page. */
/* global make, session, startSession, cluster, look, closeKey */

/** @param {string} word */
const shellWord = (word) => (/^[\w.@-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/** @param {ClusterView} view @returns {[title: string, lines: string[]][]} */
function commands({ nodes, answered_by: me }) {
  const { user, method, encrypted } = session.identity ?? {};
  const login = user && method !== 'certificate' ? ` --user ${shellWord(user)}` : '';
  const curl = `curl${encrypted ? ' --cacert certs/ca.pem --cert certs/client.pem --key certs/client.key' : ''}${login}`;
  const trandb = `trandb --addr ${nodes.find((node) => node.id === me)?.native ?? ''}${encrypted ? ' --tls-dir certs' : ''}${login}`;
  const http = location.origin;
  return [
    ['Write, read, list, delete', [
      `${curl} -X PUT --data-raw 'world' ${http}/keys/hello`,
      `${curl} ${http}/keys/hello`,
      `${curl} '${http}/keys?prefix=he&limit=10'`,
      `${curl} -X DELETE ${http}/keys/hello`,
    ]],
    ['Write several keys atomically', [
      `${curl} ${http}/batch --data '{"ops": [{"op": "put", "key": "a", "value": "1"}, {"op": "put", "key": "b", "value": "2"}]}'`,
    ]],
    ['From a terminal', [`${trandb} put hello world`, `${trandb} cluster status`, trandb]],
  ];
}

/** @param {string} text @param {HTMLElement} button */
async function copyCommand(text, button) {
  let isCopied = true;
  try {
    await navigator.clipboard.writeText(text);
  } catch {
    // The clipboard API needs loopback or TLS.
    const source = /** @type {HTMLTextAreaElement} */ (make('textarea', { value: text, className: 'away' }));
    document.body.append(source);
    source.select();
    isCopied = document.execCommand('copy');
    source.remove();
    button.focus();
  }
  button.textContent = button.ariaLabel = isCopied ? 'Copied' : 'Not copied';
  setTimeout(() => {
    button.textContent = 'Copy';
    button.ariaLabel = `Copy ${text}`;
  }, 1500);
}

/** @param {string} line */
function commandItem(line) {
  const button = make('button', { type: 'button', 'aria-label': `Copy ${line}`, onclick: () => copyCommand(line, button) }, 'Copy');
  return make('li', {}, make('code', {}, line), button);
}

cluster.listeners.push((view) => {
  const [groups, { dataset }] = [commands(view), find('copies')];
  if (dataset.shown === JSON.stringify(groups)) return;
  dataset.shown = JSON.stringify(groups);
  find('copies').replaceChildren(...groups.flatMap(([title, lines]) => [make('h3', {}, title), make('ul', { className: 'commands' }, ...lines.map(commandItem))]));
});

closeKey();
startSession().then(look);
