// The part of uPlot that is used, for the type checker.
type PlotValues = (number | null | undefined)[];
declare class uPlot {
  constructor(options: object, data: PlotValues[], host: HTMLElement);
  static join(tables: PlotValues[][]): PlotValues[];
  data: PlotValues[];
  select: { left: number; width: number };
  posToVal(position: number, scale: string): number;
  setData(data: PlotValues[]): void;
  setSelect(area: { left: number; top: number; width: number; height: number }, firesHook: boolean): void;
  setSize(size: { width: number; height: number }): void;
  destroy(): void;
}
