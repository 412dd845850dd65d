/* Explains a script's error: which statement has failed and where, and what has become of the earlier ones. */
/* global make, errorNotice */
/* exported scriptFailure, rolledBackFrom */

/** @typedef {{ start: number, end: number }} TextRange */

/** The characters of a failed statement that are shown on each side of the error. */
const EXCERPT_CHARS = 300;

/** A comment's start, a quoted text, a word, or any other character. */
const SQL_TOKEN = /--.*|\/\*|e'(?:[^'\\]|\\[^]|'')*'|'[^']*'|"[^"]*"|(\$(?:[\p{L}_][\p{L}\d_]*)?\$)[^]*?\1|[\p{L}_][\p{L}\d_$]*|\S/giu;

/** The end of a block comment, which may be nested. @param {string} sql @param {number} from The index after its opening. */
function commentEnd(sql, from) {
  let depth = 1;
  for (const { 0: mark, index } of sql.slice(from).matchAll(/\/\*|\*\//g)) {
    depth += mark === '/*' ? 1 : -1;
    if (depth === 0) return from + index + mark.length;
  }
  return sql.length;
}

/** The statements of a script. They are only displayed: the node parses the script itself. @param {string} sql */
function statementRanges(sql) {
  /** @type {TextRange[]} */
  const ranges = [];
  const tokens = new RegExp(SQL_TOKEN);
  let [depth, previous, isBetween] = [0, '', true];
  for (let match = tokens.exec(sql); match; match = tokens.exec(sql)) {
    const token = match[0].toLowerCase();
    if (token === '/*') tokens.lastIndex = commentEnd(sql, tokens.lastIndex);
    if (token === '/*' || token.startsWith('--')) continue;

    if (token === '(' || token === 'case' || token === 'atomic' && previous === 'begin') depth++;
    if (token === ')' || token === 'end') depth = Math.max(0, depth - 1);
    previous = token;
    const isSeparator = token === ';' && depth === 0;
    if (!isSeparator && isBetween) ranges.push({ start: match.index, end: 0 });
    if (!isSeparator) ranges[ranges.length - 1].end = tokens.lastIndex;
    isBetween = isSeparator;
  }
  return ranges;
}

/** The index of the first result that a failed script has not committed. @param {SqlResult[]} results */
const rolledBackFrom = (results) => results.map(({ tag }) => tag).lastIndexOf('COMMIT') + 1;

/** A statement with the error's place marked. @param {string} sql @param {TextRange} range @param {number} [at] */
function excerpt(sql, { start, end }, at) {
  const from = Math.max(start, (at ?? start) - EXCERPT_CHARS);
  const to = Math.min(end, (at ?? start) + EXCERPT_CHARS);
  const marked = at === undefined ? '' : sql.slice(at, to).match(/^(?:[\p{L}\d_]+|\S)/u)?.[0] ?? '';
  const middle = at === undefined ? [sql.slice(from, to)] : [sql.slice(from, at), make('mark', {}, marked || ' '), sql.slice(at + marked.length, to)];
  return make('code', {}, from > start ? '…' : '', ...middle, to < end ? '…' : '');
}

/**
 * @param {string} before The editor's text before the script.
 * @param {string} sql @param {SqlResult[]} results Those of the statements that have completed. @param {SqlError} error
 */
function scriptFailure(before, sql, results, error) {
  const notice = errorNotice(error);
  const ranges = statementRanges(sql);
  // The node counts code points, from 1.
  const at = error.position ? [...sql].slice(0, Number(error.position) - 1).join('').length : undefined;
  const failed = at === undefined ? results.length : ranges.filter(({ start }) => start <= at).length - 1;
  if (error.state && ranges[failed] && (at !== undefined || ranges.length > 1)) {
    const lines = (before + sql.slice(0, at ?? ranges[failed].start)).split('\n');
    const column = at === undefined ? '' : `, column ${[...lines[lines.length - 1]].length + 1}`;
    notice.append(`\nStatement ${failed + 1} of ${ranges.length}, line ${lines.length}${column}:\n`, excerpt(sql, ranges[failed], at));
  }

  const committed = rolledBackFrom(results);
  const rest = committed ? 'The statements after the last COMMIT' : 'The statements before it';
  if (error.isOutcomeUnknown) notice.append('\nOutcome unknown: changes may have been committed. Check before you run them again.');
  else if (results.length > committed) notice.append(`\n${ranges[failed] || committed ? rest : 'All statements'} were rolled back.`);
  return notice;
}
