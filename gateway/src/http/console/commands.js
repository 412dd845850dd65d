/* Commands with this node's own addresses, to be copied; and the start of it all. */

function commands({ nodes, answered_by: me }) {
  const native = nodes.find((node) => node.id === me)?.native ?? '';
  const http = location.origin;
  return [
    ['Write, read, list, delete', [
      `curl -X PUT --data-raw 'world' ${http}/keys/hello`,
      `curl ${http}/keys/hello`,
      `curl '${http}/keys?prefix=he&limit=10'`,
      `curl -X DELETE ${http}/keys/hello`,
    ]],
    ['Write several keys atomically', [
      `curl ${http}/batch --data '{"ops": [{"op": "put", "key": "a", "value": "1"}, {"op": "put", "key": "b", "value": "2"}]}'`,
    ]],
    ['From a terminal', [
      `trandb --addr ${native} put hello world`,
      `trandb --addr ${native} cluster status`,
      `trandb --addr ${native}`,
    ]],
  ];
}

async function copy(text, button) {
  try {
    await navigator.clipboard.writeText(text);
  } catch {
    // Only pages of this machine or behind TLS may use the clipboard so.
    const field = make('textarea', { value: text, className: 'away' });
    document.body.append(field);
    field.select();
    document.execCommand('copy');
    field.remove();
    button.focus();
  }
  button.textContent = button.ariaLabel = 'Copied';
  setTimeout(() => {
    button.textContent = 'Copy';
    button.ariaLabel = `Copy ${text}`;
  }, 1500);
}

function showCommands(view) {
  const shown = JSON.stringify(commands(view));
  if (find('copies').shown === shown) return;
  find('copies').shown = shown;
  find('copies').replaceChildren(...commands(view).flatMap(([title, lines]) => [
    make('h3', {}, title),
    make('ul', { className: 'commands' }, ...lines.map((line) => make('li', {}, make('code', {}, line),
      make('button', { type: 'button', 'aria-label': `Copy ${line}`, onclick: ({ currentTarget }) => copy(line, currentTarget) }, 'Copy')))),
  ]));
}

cluster.listeners.push(showCommands);
close();
look();
