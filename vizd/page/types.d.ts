// The types that the JSDoc comments of the page name. tsconfig.json checks the modules against them.
type Page = import("./page.js").Page;
type Store = import("./data/store.js").Store;
type NodeLabels = import("./data/node-labels.js").NodeLabels;
type ShortNames = import("./text/names.js").ShortNames;
type Model = ReturnType<typeof import("./data/model.js").modelAt>;
type LeaderChanges = ReturnType<typeof import("./data/leader-changes.js").leaderChangesOf>;
type Sizes = ReturnType<typeof import("./ui/layout.js").measure>;
/** A part of the plots. It shows the times from `from` to `to`, and there is data up to `until`. */
type Plot = Sizes & { y: number; from: number; to: number; until: number; scale: (at: number) => number };
/** What the plots of the nodes show; `MEASURES` describes the fields of its scale. */
type Measure = { field: string; shareOf: (value: number) => number; ticks: any[]; ends: string[] };
/** How the canvas of the nodes is divided, in pixels. */
type RowLayout = {
  /** The nodes that have a row. */
  rows: Model["nodes"];
  rowHeight: number;
  rowsHeight: number;
  /** The bands of the raster, if there is one. */
  bands?: ReturnType<typeof import("./nodes/raster.js").bandsOf>;
  /** The line between the sides of a partition, if there is one. */
  partitionY?: number;
  bottom: number;
};
/** A row of the lanes or of the heat map. */
type PictureRow = {
  /** Finds the row again in new data. */
  key?: string | number;
  /** The name at its left, the value at its right, and their class. */
  label?: string;
  value?: string;
  style?: string;
  /** The node, for screen readers. */
  group?: string;
  height: number;
  /** `Picture` sets it. */
  y?: number;
  /** What the cursor can be at, by time. Each has `from` and `to`, and a `track` if the row has `tracks`. */
  items: any[];
  tracks?: number;
  /** The item that the name points at. */
  named?: any;
  /** Whether the legend has to explain merged bars. */
  hasFaintBars?: boolean;
  describe?: (item: any) => string;
  /** Only `paintGround` can paint beside the plot. */
  paintGround?: (context: CanvasRenderingContext2D, area: Plot) => void;
  paint?: (context: CanvasRenderingContext2D, area: Plot, pointedShard?: number) => void;
};
type TimelineLayout = ReturnType<typeof import("./frame/timeline.js").layoutOf>;
/** What the user has opened in the story. */
type Selected = {
  incident?: string;
  node?: number;
  secondNode?: number;
  shard?: number;
  span?: number[];
  isHourly?: boolean;
  hasEvents?: boolean;
  hasIncidents?: boolean;
  /** The day of `/api/availability` to which the list of incidents is limited. */
  day?: { from_ms: number; to_ms: number };
};
/** The filter of the table of events as the user sets it, and as the daemon gets it. */
type EventFilter = { text: string; hasGauges: boolean };
type EventQuery = { types: string; nodes: string; shards: string };
/** "Only this" or "not this". `field` is a key of `EventQuery`. */
type Choice = { field: string; value?: string | number; isExcluded?: boolean };
/** Where the table of events can go: a time, or a row. `start` and `end` are those of its window, batch or gap. */
type Place = { at: number; id?: string; hash?: string; start?: number; end?: number; isStreamed?: boolean };
type Row = Place & { id: string; start: number; end: number; event?: VizEvent; gap?: Gap };
/** Rows that follow each other, and whether the log, which begins at `logFrom`, has no older or no newer ones. */
type Stretch = { rows: Row[]; isAtStart?: boolean; isAtEnd?: boolean; logFrom?: number };
/** The `row` at a place. It takes the position of another, or the very middle; or all its JSON has to be in view. */
type Arrival = { row?: Row; replacedId?: string; isCentred: boolean; isWhole: boolean };
/** Loads the rows of one query. */
interface RowSource {
  query: EventQuery;
  request: import("./net/requests.js").Latest;
  isLive: boolean;
  isReady: boolean;
  /** Whether events between the rows are left out. */
  isIncomplete: boolean;
  /** Whether requests replace a stream that does not work. */
  isPolling?: boolean;
  /** Undefined until there is something to show. */
  stretch?: Stretch;
  /** Whether another source has to load this place. */
  misses(place: Place): boolean;
  readAround(shown?: Row): void;
  close(): void;
}
/** What an operator can do. Its functions read what the user has entered into its `fields`. */
type Action = {
  title(): string;
  /** The id that its incident had when the form opened; undefined if it is about none. */
  incidentId?: string;
  /** A sentence about the shards that have stopped, if the action may cover them; else empty. */
  stopped?(): string;
  /** The text of the button that sends it. */
  verb: string;
  /** Whether it ends an earlier action. */
  isUndo?: boolean;
  fields: HTMLElement[];
  /** What it will do, and what it replaces. */
  effect(): string;
  /** What it depends on, as that is now. The form keeps the result from the time at which it has opened. */
  look?(): any;
  /** A sentence about what has changed since an earlier `look`; empty if nothing has. */
  changeSince?(seen: any): string;
  /** A sentence if its subject is gone, so that it can't be sent any more. */
  gone?(): string | undefined;
  /** Undefined while the fields are incomplete or invalid. */
  request(): [method: string, path: string, fields?: object] | undefined;
  /** What the page says when the daemon has stored it. */
  result(answer: any): string;
};
type TableState = import("./events/table-state.js").TableState;
type TablePlace = import("./events/place.js").TablePlace;
type RowView = import("./events/row-view.js").RowView;

// The fields of the daemon's answers that the page reads.
type VizEvent = { ts: number; node: number; shard?: number; event: { type: string; data: any } };
type Batch = { window_start: number; window_end: number; events: VizEvent[] };
type Gap = { from_ms: number | null; to_ms: number | null; events: number | null; reason: string };
type HistoryPage = {
  batches: Batch[];
  gaps: Gap[];
  next_from: number | null;
  next_to?: number | null;
  log_from_ms: number;
};
type NodeSeries = { node: number; fsync_p99: number[]; pressure: number[] };
type Timeline = { from: number; step_ms: number; counts: Record<string, number[]>; nodes: NodeSeries[] };
type Silence = {
  id: string;
  by: string | null;
  nodes: number[];
  about: string;
  from_ms: number;
  until_ms: number;
  reason: string;
  /** The page adds this: whether it had not begun at the time of the answer. */
  isPlanned?: boolean;
};
type Spares = { fewest: number | null; of: number | null; no_spare: number[]; by_partition: number[] };
type FileInfo = {
  from_ms: number;
  to_ms: number;
  exact: boolean;
  damage: string[];
  simulated_nodes?: number[];
  incident?: string;
};
type Stats = {
  total_events_received: number;
  oldest_event_ms: number | null;
  connected_publishers: number;
  publishers: { version: string }[];
  buffer_events: number;
  refusals: Record<string, number>;
  grpc: { interfaces: string[]; port: number };
  simulated_nodes?: number[];
  archive?: object;
  cluster_name?: string;
  file?: FileInfo;
};
