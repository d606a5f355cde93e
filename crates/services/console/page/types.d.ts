/** The responses of `/api/`, and of the parts of the other APIs that the pages read. Offsets are strings. */

/** The name of this cluster, and those of all. The first is at the root of the console. */
export type Clusters = { cluster: string; clusters: string[] };

export type Setup = Clusters & {
  version: string;
  bootstrap: string;
  user: string | null;
  hasSession: boolean;
  isReadOnly: boolean;
  refusesUnmasked: boolean;
  offersDemo: boolean;
  demoDatabase: string | null;
  hasRegistry: boolean;
  hasSql: boolean;
  connect: string[];
};

export type LoginMethods = Clusters & { hasPasswords: boolean; singleSignOn: string | null };

/** What a view is drawn from. `signal` aborts when the view is left. */
export type Visit = { names: string[]; query: URLSearchParams; signal: AbortSignal };

export type Maybe = number | null;
export type Sampling = { time: Maybe; problem: string | null };
export type Chart = {
  times: number[];
  written: Maybe[];
  read: Maybe[];
  lag: number[];
  size: number[] | null;
};
export type Pace = { lag: Maybe; lagMs: Maybe; rate: Maybe; trend: Maybe; catchUpMs: Maybe };
export type Part<T> = { items: T[]; problem: string | null };

export type Overview = {
  clusterId: string | null;
  brokers: number;
  topics: number;
  groups: number;
  /** How many of the groups belong to views, registries or Connect workers. */
  internalGroups: number;
  underReplicated: number;
  offline: number;
  hasDemoTopic: boolean;
  busiest: { name: string; rate: Maybe; records: Maybe; isEstimate: boolean }[];
  slowest: { id: string; pace: Pace }[];
  chart: Chart;
  sampling: Sampling;
};
export type Status = "broken" | "unknown" | "warning" | "healthy";
export type Finding = {
  severity: "broken" | "warning" | "note";
  subject: string;
  what: string;
  next_step: string;
  part: string;
  status: Status;
  server: string | null;
  is_stale: boolean;
};
export type Health = {
  parts: Record<string, Status>;
  findings: Finding[];
  counts: Record<string, number | undefined>;
};

export type TopicRow = {
  name: string;
  isInternal: boolean;
  partitions: number;
  replicas: number;
  underReplicated: number;
  offline: number;
  records: Maybe;
  isEstimate: boolean;
  size: Maybe;
  rate: Maybe;
  groups: number;
  lag: Maybe;
};
export type Topics = { topics: TopicRow[]; sampling: Sampling };
export type Partition = {
  index: number;
  leader: Maybe;
  replicas: number[];
  isr: number[];
  start: string | null;
  end: string | null;
  records: Maybe;
  isEstimate: boolean;
};
export type Topic = {
  name: string;
  id: string;
  isInternal: boolean;
  partitions: Partition[];
  size: Maybe;
  rate: Maybe;
  groups: GroupSummary[];
  chart: Chart;
  sampling: Sampling;
};
export type Config = {
  name: string;
  value: string | null;
  source: string;
  inherited: string | null;
  isSensitive: boolean;
  isReadOnly: boolean;
  documentation: string | null;
};

export type Field = {
  format: string;
  text: string;
  isJson: boolean;
  isCut: boolean;
  /** The bytes, unless they are the text, or the field is cut or masked. */
  base64?: string;
  isMasked?: boolean;
  size: number;
  schemaId: number | string | null;
  problem: string | null;
};
export type KafkaRecord = {
  partition: number;
  offset: string;
  timestamp: string;
  compression: string;
  key: Field | null;
  value: Field | null;
  headers: { key: string; value: Field | null }[];
  hasMoreHeaders: boolean;
  /** Known only among the dead letters of a connector. */
  isReplayed: boolean | null;
  deadLetter: DeadLetter | null;
};
/** What the headers of a dead letter, or of a record in a retry topic, say. */
export type DeadLetter = {
  topic: string;
  partition: Maybe;
  offset: string | null;
  exceptionHeader: string | null;
  messageHeader: string | null;
  stackTraceHeader: string | null;
  /** The prefixes of the headers that a replay leaves out. */
  context: string[];
  /** Why it cannot be replayed. */
  obstacle: string | null;
};
export type Placement = { warning: string | null; partition: Maybe };
export type Input = { format: string; text: string };
export type NewRecord = {
  partition: Maybe;
  timestamp: string | null;
  key: Input | null;
  value: Input | null;
  headers: [string, Input | null][];
};
export type Progress = { scanned: number; done: Maybe; omitted: number; notes: string[] };
export type RecordEvent = {
  start?: { tail: string; held: string };
  record?: KafkaRecord;
  cursor?: string;
  progress?: Progress;
  warning?: string;
  end?: "limit" | "time" | "complete";
  error?: string;
};
export type ReplayReport = {
  sent: Record<string, number>;
  skipped: number;
  problem: string | null;
};

export type GroupSummary = { id: string; state: string | null; members: Maybe; pace: Pace };
export type GroupRow = GroupSummary & {
  type: string | null;
  isInternal: boolean;
  protocol: string;
  topics: { name: string; pace: Pace }[];
};
export type Groups = { groups: GroupRow[]; problem: string | null; sampling: Sampling };
export type Member = {
  id: string;
  instance: string | null;
  client: string;
  host: string;
  assignment: Record<string, number[]>;
};
export type Position = {
  topic: string;
  partition: number;
  offset: string | null;
  end: string | null;
  lag: Maybe;
  lagMs: Maybe;
  /** Offsets between the committed one and the start of the log. */
  deleted: Maybe;
  owners: string[];
};
export type Group = {
  id: string;
  type: string;
  state: string;
  assignor: string;
  coordinator: number;
  members: Member[];
  partitions: Position[];
  pace: Pace;
  chart: Chart;
  sampling: Sampling;
};
export type NewOffset = {
  topic: string;
  partition: number;
  current: string | null;
  offset: string;
  note: string | null;
  isTimeAfterLog: boolean;
};

export type LogDir = {
  path: string;
  problem: string | null;
  size: number;
  total: Maybe;
  usable: Maybe;
};
export type Broker = {
  id: number;
  address: string;
  rack: string | null;
  isFenced: boolean;
  mark: "maintenance" | "draining" | null;
  leaders: number;
  replicas: number;
  dirs: Part<LogDir> | null;
};
export type Voter = {
  id: number;
  role: string;
  logEndOffset: string | null;
  lag: Maybe;
  lastFetch: Maybe;
};
export type Move = {
  topic: string;
  partition: number;
  replicas: number[];
  adding: number[];
  removing: number[];
};
export type Brokers = {
  clusterId: string | null;
  brokers: Broker[];
  quorum: Part<Voter>;
  moves: Part<Move>;
};

export type User = { name: string; mechanisms: string[] };
export type Acl = {
  permission: string;
  principal: string;
  host: string;
  operation: string;
  resourceType: string;
  patternType: string;
  name: string;
};
export type Quota = { entity: Record<string, string | null>; values: Record<string, number> };

export type TaskStatus = {
  id: number;
  state: string;
  worker_id: string;
  trace?: string;
  health?: string;
  waits_for?: string;
  progress?: Record<string, number | undefined>;
  warnings?: string[];
  tables?: TableStatus[];
};
export type TableStatus = {
  name: string;
  topic: string;
  phase: string;
  rows: Maybe;
  delay_ms: Maybe;
  error?: string | null;
};
export type ConnectorStatus = {
  /** Its name in statements, if it is a source or a sink of SQL. */
  sql_name?: string;
  name: string;
  type: string;
  owner?: string;
  connector: Omit<TaskStatus, "id">;
  tasks: TaskStatus[];
};
export type Connector = {
  cluster: string;
  name: string;
  status: ConnectorStatus;
  config: Record<string, string>;
};
export type Plugin = { class: string; type: string };
export type Definition = {
  name: string;
  type: string;
  required: boolean;
  default_value: string | null;
  importance: string;
  documentation: string | null;
};
export type Validation = {
  error_count: number;
  configs: { value: { name: string; errors: string[] } | null }[];
};
export type Preview = {
  records: { topic: string; key: string | null; value: string | null }[];
  warnings: string[];
};

export type SchemaReference = { name: string; subject: string; version: number };
export type SchemaVersion = {
  subject: string;
  version: number;
  id: number;
  schemaType?: string;
  schema: string;
  references?: SchemaReference[];
};

export type RelationColumn = {
  name: string;
  type: string;
  isKey: boolean;
};

/** An entry of SQL's `GET /relations`. */
export type RelationEntry = {
  kind: "source" | "table" | "view" | "materialized view" | "sink";
  name: string;
  owner?: string;
  system?: string | null;
  isWritable?: boolean;
  columns: RelationColumn[];
  inputs: string[];
  inputTopics: string[];
  topic: string | null;
  deadLetterTopic?: string | null;
  internalTopics: string[];
  prefixes: string[];
  group: string | null;
  connector?: {
    name: string;
    group: string;
    deliversEvents: boolean;
    status: {
      state: string;
      error: string | null;
      eventDelayMs: number | null;
      tables: TableStatus[];
    } | null;
  } | null;
};

/** An entry of SQL's `GET /views`. */
export type ViewStatus = {
  name: string;
  topic: string;
  sources: string[];
  group: string;
  family?: { group: string };
  isReplacement: boolean;
  state: string;
  error: string | null;
  delayMs: number;
  stateBytes: number;
  growthBytesPerDay: number;
  failingRows: number;
  skipsErrors?: boolean;
  rejectedRows: number;
  lateRows: number;
};

export type RelationStatus = {
  /** There is none if nothing runs for the relation. */
  state: string | null;
  tone: "good" | "warning" | "bad" | "plain";
  delay: number | null;
  error: string | null;
};

export type Relation = RelationEntry & {
  id: string;
  path: string[];
  /** Its name without the schema `public`. */
  title: string;
  schema: string;
  label: string;
  query?: ViewStatus;
  status: RelationStatus;
};
