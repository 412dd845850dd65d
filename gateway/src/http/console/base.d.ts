// The declarations of base.js, for the type checker.
declare function find(id: string): HTMLElement;
declare function make(tag: string, properties?: object, ...children: (Node | string)[]): HTMLElement;
declare function tell(element: HTMLElement, text: string): void;
declare function count(number: number): string;
declare function signIn(): Promise<void>;
