/**
 * A live line chart of samples.
 * @module
 */
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { clock } from "./format.ts";
import { el, elWith, NONE, type View } from "./html.ts";
import type { Sample } from "./samples.ts";

export interface ChartProps {
  readonly title: string;
  readonly samples: readonly Sample[];
  readonly lines: readonly { readonly label: string; readonly field: Exclude<keyof Sample, "wallMs"> }[];
  readonly format: (value: number) => string;
}

const HEIGHT = 150;
const MIN_SPAN_SECONDS = 60;
/** The distances between the ticks of a value axis. uPlot's own include 0.25 and 2.5, which the labels would round. */
const STEPS = Array.from({ length: 10 }, (_, power) => [5, 10, 20].map((step) => (step * 10 ** power) / 10)).flat();

export function Chart({ title, samples, lines, format }: ChartProps): View {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const [pointedAt, setPointedAt] = useState<number | undefined>(undefined);
  useLayoutEffect(() => {
    const element = box.current!;
    const chart = new uPlot(optionsOf(element, lines.length, format, setPointedAt), [[]], element);
    plot.current = chart;
    const sizes = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height: HEIGHT }));
    sizes.observe(element);
    const scheme = matchMedia("(prefers-color-scheme: dark)");
    const redraw = (): void => chart.redraw();
    scheme.addEventListener("change", redraw);
    return () => {
      scheme.removeEventListener("change", redraw);
      sizes.disconnect();
      chart.destroy();
    };
  }, []);
  useEffect(() => {
    const times = samples.map(({ wallMs }) => wallMs / 1000);
    plot.current?.setData([times, ...lines.map(({ field }) => samples.map((sample) => sample[field]))]);
  }, [samples]);

  const sample = samples.at(pointedAt ?? -1);
  const legend = lines.map(({ label, field }, at) => {
    const value = sample?.[field] ?? null;
    return el(`span.legend.line${at}`, `${label} `, el("b", value === null ? NONE : format(value)));
  });
  const when = pointedAt !== undefined && sample && el("span.dim", clock(sample.wallMs));
  return elWith(
    "section.panel",
    { "aria-label": title },
    el("header", el("h2", title), el("span.legends", when, legend)),
    elWith("div.chart", { ref: box }),
  );
}

function optionsOf(
  element: HTMLElement,
  lines: number,
  format: (value: number) => string,
  pointAt: (index: number | undefined) => void,
): uPlot.Options {
  const color = (name: string) => (): string => getComputedStyle(element).getPropertyValue(name);
  const axis: uPlot.Axis = {
    stroke: color("--dim"),
    font: "11px system-ui, sans-serif",
    ticks: { show: false },
    grid: { stroke: color("--rule"), width: 1 },
  };
  const series = Array.from({ length: lines }, (_, at): uPlot.Series => {
    const stroke = color(`--line${at}`);
    // A value between two gaps has no line, so it needs a dot.
    const filter = ({ data }: uPlot, index: number): number[] =>
      [...data[index]!].flatMap((_, i, all) => ((all[i - 1] ?? all[i + 1] ?? null) === null ? [i] : []));
    const points = { show: false, filter, size: 4, fill: stroke };
    return { stroke, width: 1.5, points, ...(lines === 1 && { fill: color("--area") }) };
  });
  return {
    width: element.clientWidth,
    height: HEIGHT,
    padding: [10, 28, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    scales: {
      x: { range: (_, min, max) => [Math.min(min, max - MIN_SPAN_SECONDS), max] },
      y: { range: (_, __, max) => [0, Math.max(1, 1.1 * (max ?? 0))] },
    },
    axes: [
      { ...axis, size: 26, space: 90, values: (_, ticks) => ticks.map((seconds) => clock(1000 * seconds).slice(-8)) },
      { ...axis, size: 66, space: 28, incrs: STEPS, values: (_, ticks) => ticks.map(format) },
    ],
    series: [{}, ...series],
    hooks: { setCursor: [({ cursor }) => pointAt(cursor.idx ?? undefined)] },
  };
}
