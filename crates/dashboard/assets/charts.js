// Draws the overview's charts with uPlot. The page has the titles and legends, and /history has the points.
"use strict";

const POINTS_EVERY = 3000;
const CHART_HEIGHT = 170;
const section = document.getElementById("history");
const language = document.documentElement.lang;
let stepSeconds = 10;

const short = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 }).format;
const exact = new Intl.NumberFormat("en", { maximumFractionDigits: 3 }).format;

function duration(seconds) {
  const units = [[86400, "d"], [3600, "h"], [60, "min"], [1, "s"]];
  const [length, unit] = units.find(([length]) => seconds >= (length > 1 ? 2 * length : 1)) ?? [0.001, "ms"];
  return seconds ? `${short(seconds / length)} ${unit}` : "0";
}

// The distances between the ticks of a value axis: whole messages, and round durations.
const WHOLE = [...Array(16).keys()].flatMap((power) => [1, 2, 5].map((digit) => digit * 10 ** power));
const TICKS = {
  count: WHOLE,
  seconds: [0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21600, 43200, ...WHOLE.map((days) => days * 86400)],
};

const DAY = { month: "short", day: "numeric" };
const MINUTE = { hour: "2-digit", minute: "2-digit", hourCycle: "h23" };
const SECOND = { ...MINUTE, second: "2-digit" };
const time = (seconds, parts) => new Date(seconds * 1000).toLocaleString(language, parts);

function timeLabels(_plot, ticks, _axis, _space, step) {
  const isMidnight = (tick) => time(tick, SECOND) === "00:00:00";
  return ticks.map((tick) => time(tick, isMidnight(tick) ? DAY : step < 60 ? SECOND : MINUTE));
}

function element(name, className, text) {
  return Object.assign(document.createElement(name), { className, textContent: text });
}

function create(figure) {
  const place = figure.querySelector(".plot");
  const names = [...figure.querySelectorAll(".legend b")];
  const { unit } = figure.dataset;
  const tooltip = element("div", "tooltip", "");
  // A canvas cannot use the style sheet, so each drawing takes its colours from the elements around it.
  const style = (of, part) => getComputedStyle(of, part);
  const lines = { stroke: () => style(figure).borderTopColor, width: 1 };
  const axis = { stroke: () => style(names[0].parentElement).color, font: "12px system-ui, sans-serif", grid: lines, ticks: { show: false } };

  function showTooltip({ cursor: { idx, left }, data, over }) {
    tooltip.hidden = idx == null || left < 0;
    if (tooltip.hidden) return;
    const value = (number) => number == null ? "–" : unit === "seconds" ? duration(number) : exact(number);
    tooltip.replaceChildren(
      element("div", "quiet", time(data[0][idx], { ...DAY, ...(stepSeconds < 60 ? SECOND : MINUTE), timeZoneName: "short" })),
      ...names.map((name, line) => element("div", "", `${name.textContent}: ${value(data[line + 1][idx])}`)),
    );
    const beside = left > over.clientWidth / 2 ? left - tooltip.offsetWidth - 12 : left + 12;
    tooltip.style.left = `${Math.max(-over.offsetLeft, Math.min(beside, over.clientWidth - tooltip.offsetWidth))}px`;
  }

  const plot = new uPlot({
    width: place.clientWidth,
    height: CHART_HEIGHT,
    padding: [10, 30, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false } },
    scales: {
      x: { range: ({ data: [times] }) => times.length ? [Math.min(times[0], times.at(-1) - 5 * stepSeconds), times.at(-1)] : [null, null] },
      y: { range: (_plot, _least, most) => [0, Math.max(1.1 * most, 4 * (TICKS[unit]?.[0] ?? 0)) || 1] },
    },
    axes: [
      { ...axis, space: 80, size: 26, values: timeLabels },
      {
        ...axis,
        size: 60,
        values: (_plot, ticks) => ticks.map((tick) => unit === "seconds" ? duration(tick) : short(tick)),
        ...TICKS[unit] && { incrs: TICKS[unit] },
      },
    ],
    series: [{}, ...names.map((name, line) => ({
      stroke: () => style(name, "::before").borderTopColor,
      width: 2,
      dash: line ? [5 * devicePixelRatio, 3 * devicePixelRatio] : [],
      // A value between two gaps has no line, so it gets a dot.
      points: {
        show: false,
        size: 5,
        fill: () => style(name, "::before").borderTopColor,
        filter: ({ data }, series) => [...data[series].keys()].filter((at) => data[series][at - 1] == null && data[series][at + 1] == null),
      },
    }))],
    hooks: { setCursor: [showTooltip] },
  }, [[], ...names.map(() => [])], place);
  tooltip.hidden = true;
  plot.over.append(tooltip);
  new ResizeObserver(() => plot.setSize({ width: place.clientWidth, height: CHART_HEIGHT })).observe(place);
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => plot.redraw());
  return plot;
}

const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
section.querySelector("h2").append(" ", element("span", "quiet zone", zone));
const plots = [...section.querySelectorAll("figure")].map(create);

async function redraw() {
  const answer = await fetch(section.dataset.historyFrom, { signal: AbortSignal.timeout(10000) });
  const { step, times, charts } = await answer.json();
  stepSeconds = step;
  plots.forEach((plot, chart) => {
    plot.setData([times, ...charts[chart]]);
    plot.root.parentElement.classList.toggle("empty", charts[chart].flat().every((value) => value == null));
  });
}

// script.js reports a process that does not respond.
async function follow() {
  if (!document.hidden) await redraw().catch(() => {});
  setTimeout(follow, POINTS_EVERY);
}
follow();
