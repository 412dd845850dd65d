/* Draws time series with uPlot. */
/// <reference path="uplot.d.ts" />
/* global uPlot, bytes, duration */
/* exported drawPlot, UNITS */

/**
 * Times are seconds since the Unix epoch. `colour` numbers the colours of nodes.
 * @typedef {{ label: string, colour: number, isDashed?: boolean, times: number[], values: (number | null)[] }} Line
 * @typedef {{ format: (value: number) => string, steps?: number[] }} Unit
 * @typedef {{ lines: Line[], unit: Unit, span: [number, number], onZoom?: (span: [number, number]) => void }} Drawing
 */

const PLOT_HEIGHT = 150;

const significant = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });
const POWERS_OF_TWO = Array.from({ length: 56 }, (_, power) => 2 ** power);

/** @satisfies {Record<string, Unit>} */
const UNITS = {
  number: { format: (value) => significant.format(value) },
  rate: { format: (value) => `${significant.format(value)}/s` },
  seconds: { format: (value) => duration(value) },
  bytes: { format: (value) => bytes(value), steps: POWERS_OF_TWO },
  byteRate: { format: (value) => `${bytes(value)}/s`, steps: POWERS_OF_TWO },
};

/** @type {Map<Element, { plot: uPlot, labels: string, state: { drawing: Drawing } }>} */
const plots = new Map();

const plotSizes = new ResizeObserver((entries) => {
  for (const { target } of entries) {
    if (target.clientWidth) plots.get(target)?.plot.setSize({ width: target.clientWidth, height: PLOT_HEIGHT });
  }
});

/** A canvas cannot use the variables of the style sheet. @param {string} name */
const themed = (name) => () => getComputedStyle(document.documentElement).getPropertyValue(name);

/** The points that no line reaches, and that would otherwise be invisible. @param {uPlot} plot @param {number} line */
function isolatedPoints({ data }, line) {
  const values = data[line];
  const known = [...values.keys()].filter((at) => values[at] !== undefined);
  /** @param {number} place */
  const hasValue = (place) => typeof values[known[place]] === 'number';
  return known.filter((_, place) => hasValue(place) && !hasValue(place - 1) && !hasValue(place + 1));
}

/** @param {{ drawing: Drawing }} state @param {number} width */
function plotOptions(state, width) {
  const { lines, unit, onZoom } = state.drawing;
  const axis = { stroke: themed('--quiet'), font: '11px system-ui, sans-serif', grid: { stroke: themed('--line'), width: 1 }, ticks: { show: false } };
  /** @param {uPlot} _plot @param {number | null} value */
  const legendValue = (_plot, value) => (typeof value === 'number' ? unit.format(value) : '');
  /** @param {uPlot} _plot @param {number | null} time */
  const legendTime = (_plot, time) => (time === null ? '' : new Date(1000 * time).toLocaleString('sv'));
  /** @param {uPlot} _plot @param {number[]} ticks */
  const timeTicks = (_plot, ticks) => ticks.map((time) => {
    const [date, clock] = new Date(1000 * time).toLocaleString('sv').split(' ');
    return clock === '00:00:00' ? date.slice(5) : clock.replace(/:00$/, '');
  });
  /** @param {uPlot} plot */
  const zoom = (plot) => {
    const { left, width: selected } = plot.select;
    plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
    if (selected > 0) onZoom?.([plot.posToVal(left, 'x'), plot.posToVal(left + selected, 'x')]);
  };

  return {
    width,
    height: PLOT_HEIGHT,
    cursor: { y: false, drag: { x: Boolean(onZoom), setScale: false } },
    hooks: { setSelect: [zoom] },
    scales: {
      x: { range: () => state.drawing.span },
      y: { range: (/** @type {uPlot} */ _plot, /** @type {number} */ _least, /** @type {number | null} */ most) => [0, 1.1 * (most || 1)] },
    },
    axes: [
      { ...axis, size: 24, space: 56, values: timeTicks },
      { ...axis, size: 64, incrs: unit.steps, values: (/** @type {uPlot} */ _plot, /** @type {number[]} */ ticks) => ticks.map(unit.format) },
    ],
    series: [{ label: ' ', value: legendTime }, ...lines.map(({ label, colour, isDashed }) => ({
      label,
      stroke: themed(`--node-${colour % 6}`),
      width: 1.5,
      dash: isDashed ? [5, 4] : undefined,
      value: legendValue,
      points: { show: false, size: 4, fill: themed(`--node-${colour % 6}`), filter: isolatedPoints },
    }))],
  };
}

/** Draws into `host`. A plot with the same lines is updated, so it keeps its cursor. @param {HTMLElement} host @param {Drawing} drawing */
function drawPlot(host, drawing) {
  const data = drawing.lines.length ? uPlot.join(drawing.lines.map(({ times, values }) => [times, values])) : [[]];
  const labels = drawing.lines.map(({ label }) => label).join();
  const known = plots.get(host);
  if (known?.labels === labels) {
    known.state.drawing = drawing;
    known.plot.setData(data);
    return;
  }

  known?.plot.destroy();
  const state = { drawing };
  plots.set(host, { plot: new uPlot(plotOptions(state, host.clientWidth), data, host), labels, state });
  plotSizes.observe(host);
}
