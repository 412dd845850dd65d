// Declarations for the type checker, of the files that it does not read. First those of base.js.
declare function find(id: string): HTMLElement;
declare function make(tag: string, properties?: object, ...children: (Node | string)[]): HTMLElement;
declare function tell(element: HTMLElement, text: string): void;
declare function count(number: number): string;
declare function signIn(): Promise<void>;
declare function ask<Answer>(method: string, path: string): Promise<Answer>;
declare function askOnce<Answer>(method: string, path: string, body: undefined, timeoutMs: number): Promise<Answer>;
declare function visible(key: string): string;
declare function bytes(number: number): string;

// Those of cluster.js.
interface ClusterView {
  nodes: { id: number; state: string }[];
}
declare const cluster: { listeners: ((view: ClusterView) => void)[] };
declare function swatch(node: number): HTMLElement;

// The part of uPlot that is used.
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
