/* The page that takes a CPU profile, and draws it as a flame graph with the callers on top. */
/* global make, tell, count, ask, addPage, chosen, dataTable, NUMBER */

/**
 * `own` counts the samples in the function itself, and `samples` also those in its callees.
 * @typedef {{ name: string, samples: number, own: number, caller: Frame | null, callees: Map<string, Frame> }} Frame
 */

/** A frame with a smaller part of the width is not drawn until the graph is zoomed. */
const FRAME_WIDTH_MIN = 0.002;

const FUNCTIONS_SHOWN = 10;

/** The time that a node may take after sampling. */
const PROFILE_GRACE_MS = 35000;

/** @type {{ folded: string, zoomed: Frame | null }} */
const takenProfile = { folded: '', zoomed: null };

/** @param {string} name */
const isOwnFunction = (name) => /^<*trandb/.test(name);

/** A frame has room for little more than the function and its type or module. @param {string} name */
const shortName = (name) => name.replace(/::\{\{closure\}\}/g, '').replace(/\b(?:[a-z_][a-z0-9_]*::)+(?=[A-Z]|\w+::\w+$)/g, '');

/** Keeps the thread, TranDB's functions and the innermost frames, which do the work. @param {string[]} stack */
function withoutLibraryCallers(stack) {
  const innermost = stack.map(isOwnFunction).lastIndexOf(true);
  return stack.filter((name, depth) => depth === 0 || depth > innermost || isOwnFunction(name));
}

/** Each line has the frames from the outermost, separated by `;`, then a space and the number of samples. @param {string} folded */
function parseFolded(folded) {
  const showsAll = chosen('profile-frames') === 'all';
  /** @param {string} name @param {Frame | null} caller @returns {Frame} */
  const frameOf = (name, caller) => ({ name, samples: 0, own: 0, caller, callees: new Map() });
  const root = frameOf('all', null);
  for (const line of folded.split('\n').filter(Boolean)) {
    const end = line.lastIndexOf(' ');
    const samples = Number(line.slice(end + 1));
    let frame = root;
    root.samples += samples;
    const stack = line.slice(0, end).split(';');
    for (const name of showsAll ? stack : withoutLibraryCallers(stack)) {
      const callee = frame.callees.get(name) ?? frameOf(name, frame);
      frame.callees.set(name, callee);
      callee.samples += samples;
      frame = callee;
    }
    frame.own += samples;
  }
  return root;
}

/** Draws a frame over the whole width, with its callers above it and its callees below. @param {Frame} zoomed */
function drawFlames(zoomed) {
  takenProfile.zoomed = zoomed;
  const path = [];
  for (let frame = zoomed.caller; frame; frame = frame.caller) path.unshift(frame);
  const total = (path[0] ?? zoomed).samples;
  const wanted = chosen('profile-search').toLowerCase();

  /** @type {HTMLElement[]} */
  const rows = [];
  /** @param {Frame} frame @param {number} depth @param {number} left @param {number} width */
  const place = (frame, depth, left, width) => {
    const box = make('button', {
      type: 'button',
      className: wanted && frame.name.toLowerCase().includes(wanted) ? 'found' : isOwnFunction(frame.name) ? 'own' : '',
      title: `${frame.name}\n${count(frame.samples)} samples, ${(100 * frame.samples / total).toFixed(1)} %`,
      onclick: () => drawFlames(frame),
    }, shortName(frame.name));
    Object.assign(box.style, { left: `${100 * left}%`, width: `${100 * width}%` });
    (rows[depth] ??= make('div')).append(box);
  };
  /** @param {Frame} frame @param {number} depth @param {number} left */
  const placeTree = (frame, depth, left) => {
    if (frame.samples < FRAME_WIDTH_MIN * zoomed.samples) return;
    place(frame, depth, left, frame.samples / zoomed.samples);
    let next = left;
    for (const callee of [...frame.callees.values()].sort((one, other) => other.samples - one.samples)) {
      placeTree(callee, depth + 1, next);
      next += callee.samples / zoomed.samples;
    }
  };
  path.forEach((frame, depth) => place(frame, depth, 0, 1));
  placeTree(zoomed, path.length, 0);
  find('flames').replaceChildren(...rows);
}

/** Lists the functions that have used the most time themselves. @param {Frame} root */
function showBusiestFunctions(root) {
  /** @type {Map<string, number>} */
  const sums = new Map();
  const frames = [root];
  for (const { name, own, callees } of frames) {
    if (own) sums.set(name, (sums.get(name) ?? 0) + own);
    frames.push(...callees.values());
  }
  const busiest = [...sums].sort(([, one], [, other]) => other - one).slice(0, FUNCTIONS_SHOWN);
  const rows = busiest.map(([name, own]) => [`${(100 * own / root.samples).toFixed(1)} %`, make('code', { className: 'text' }, name)]);
  find('busiest-functions').replaceChildren(dataTable([`${NUMBER}Own time`, 'Function'], rows, ''));
}

/** Returns the number of samples. */
function showProfile() {
  const root = parseFolded(takenProfile.folded);
  takenProfile.zoomed = null;
  find('flames').replaceChildren();
  if (root.samples) drawFlames(root);
  showBusiestFunctions(root);
  return root.samples;
}

async function takeProfile() {
  const [seconds, node] = [Number(chosen('profile-seconds')), chosen('profile-node')];
  const query = new URLSearchParams({ format: 'folded', seconds: String(seconds), ...(node && { node }) });
  find('profile-take').toggleAttribute('disabled', true);
  tell(find('profile-status'), `Sampling for ${seconds} s`);
  takenProfile.folded = '';
  showProfile();

  try {
    takenProfile.folded = await ask('GET', `/admin/profile?${query}`, { timeoutMs: 1000 * seconds + PROFILE_GRACE_MS });
    const samples = showProfile();
    tell(find('profile-status'), samples ? `${count(samples)} samples. Click a frame to zoom.` : 'No samples: the node was idle.');
  } catch (/** @type {any} */ { code, message }) {
    tell(find('profile-status'), `The profile failed: ${code === 'denied' ? 'permission denied: it requires the role operator' : message}`);
  }
  find('profile-take').toggleAttribute('disabled', false);
}

find('profile-take').addEventListener('click', takeProfile);
find('profile-search').addEventListener('input', () => takenProfile.zoomed && drawFlames(takenProfile.zoomed));
find('profile-frames').addEventListener('change', showProfile);
addPage('profile', async () => () => {}, () => 300000);
