/* The page of the capacity forecast. */
/* global make, ask, addPage, chosen, dataTable, showFindings, showUnreachable, drawPlot, UNITS, NUMBER */

/**
 * @typedef {{ resource: 'cpu' | 'disk' | 'load', current: number, growth_per_day: number, peak: number, capacity: number | null,
 *   exhausted_at: number | null, nodes_to_add: number, backtest_error: number | null, naive_error: number | null,
 *   observed: [number, number][], predicted: [number, number][] }} ResourceForecast
 * @typedef {{ time: number, days: number, unreachable: number[], history_hours: number, history_hours_min: number,
 *   resources: ResourceForecast[] }} Forecast
 */

const RESOURCES = {
  cpu: { title: 'CPU cores', unit: UNITS.number },
  disk: { title: 'Disk', unit: UNITS.bytes },
  load: { title: 'Requests and statements', unit: UNITS.rate },
};

/** @param {number} time */
const dateOf = (time) => new Date(1000 * time).toLocaleDateString('sv');

/** @param {ResourceForecast} forecast @returns {Cell[]} */
function forecastRow({ resource, current, growth_per_day: growth, peak, capacity, exhausted_at: end, nodes_to_add: nodes, ...errors }) {
  const { title, unit: { format } } = RESOURCES[resource];
  return [
    title, format(current), (growth < 0 ? '−' : '+') + format(Math.abs(growth)), format(peak), capacity === null ? '' : format(capacity),
    end === null ? '' : dateOf(end), capacity === null ? '' : String(nodes),
    ...[errors.backtest_error, errors.naive_error].map((error) => (error === null ? '' : `${(100 * error).toFixed(1)} %`)),
  ];
}

/** @param {ResourceForecast} forecast */
function drawForecast({ resource, capacity, observed, predicted }) {
  /** @type {[number, number]} */
  const span = [observed[0][0], predicted[predicted.length - 1][0]];
  /** @param {string} label @param {number} colour @param {number[][]} points */
  const line = (label, colour, points) => ({ label, colour, times: points.map(([time]) => time), values: points.map(([, value]) => value) });
  const limit = capacity === null ? [] : [{ ...line('capacity', 4, span.map((time) => [time, capacity])), isDashed: true }];
  drawPlot(find(`forecast-${resource}`), { lines: [line('recorded', 0, observed), line('forecast', 1, predicted), ...limit], unit: RESOURCES[resource].unit, span });
}

async function loadCapacity() {
  /** @type {Forecast} */
  const { time, days, unreachable, history_hours: hours, history_hours_min: required, resources } = await ask('GET', `/admin/forecast?days=${chosen('horizon')}`);
  return () => {
    const findings = resources.flatMap(({ resource, exhausted_at: end, nodes_to_add: nodes }) => (end === null ? [] : [[
      `${RESOURCES[resource].title}: capacity ${end === time ? 'is exhausted now' : `runs out on ${dateOf(end)}`}. `,
      `Add ${nodes} ${nodes === 1 ? 'node' : 'nodes'} for the next ${days} days.`,
    ]]));
    const tooLittle = `There is too little history: ${hours} of the required ${required} hours are recorded.`;
    showFindings('shortages', findings, resources.length ? `Capacity lasts for the next ${days} days.` : tooLittle);
    showUnreachable(unreachable.map((node) => ({ node, error: 'it did not respond, and is assumed to resemble the other nodes' })));

    const numbers = ['Current', 'Growth per day', 'Peak', 'Capacity', 'Runs out', 'Nodes to add', 'Backtest error', 'Naive error'];
    find('forecast').replaceChildren(dataTable(['Resource', ...numbers.map((heading) => NUMBER + heading)], resources.map(forecastRow), ''));
    for (const name of Object.keys(RESOURCES)) find(`forecast-${name}`).hidden = !resources.some(({ resource }) => resource === name);
    resources.forEach(drawForecast);
  };
}

find('forecasts').append(...Object.entries(RESOURCES).map(([name, { title }]) => make('figure', { id: `forecast-${name}`, hidden: true }, make('figcaption', {}, title))));
addPage('capacity', loadCapacity, () => 300000, 'operator');
