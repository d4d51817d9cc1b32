/** The public names that the API reference leads with, in this order. Names in neither list count as low-level. */
export const TOPICS = {
  "Opening an application": "open App OpenOptions AppNode CloseOptions CallOptions Commit Committed",
  Jobs: `JobClient AddOptions Debounce WorkOptions DurableJob JobRun StepOptions UndoOptions JobWorker PermanentError
    RetryAfter ScheduleSpec QueueLimits JobInfo TimelineEntry JobState ListOptions`,
  Locks: `ClusterLocks LockOptions Lock AcquiredLock Semaphore Election Leadership SingleFlightOptions RunOnceOptions
    fence fenceSql`,
  Keys: "KvCommands KvQueries KvMethods KvPut KvTransaction KvWatchOptions KvMirror",
  "Your own machine": `defineMachine command query Table MachineParts MachineDefinitionFields CommandContext QueryContext
    JobAdder dateOf IndexOf ScanOptions IndexScanOptions VersionedMap QueryStore StoreSnapshot StoreOptions UpdateStore
    ConnectByNameOptions`,
  Errors: "ViewstampError ErrorCode MachineError",
  Testing: "openTest TestApp TestOptions simulate SimulateOptions SimulationReport startCluster",
  "Your own transport or storage": "Transport Storage transportTests storageTests",
  "Security and tracing": "generateSecret issueCredential instrument",
  "Edge functions and adapters": "edgeClient EdgeApp rateLimitStore keyvStore cronCoordinator verrouStore Redlock",
};

/** Types that are exported only because public types are built from them, by what they are a part of. */
export const INTERNAL = {
  "Consensus and storage": `AcceptedValue Ballot DurableMachines DurableState Entry EntryKind Identity Incarnation
    Invitation RecordedResult ServedResult SnapshotInfo SnapshotWriter StorageRecord`,
  "The types of machines and clients": `AnyCommand AnyQuery Caller CallsOf ClientParts CommandCaller IsIdentifier
    KnownKeys LiveCaller MethodsOf NameCheck NamesCheck NoCalls QueryCaller RESERVED_NAMES ReservedName Synchronous
    VersionedInput EdgeCallers`,
  "The lock machine": `AcquireAllReply AcquireReply Acquisition CachedGrantId CancelReply Durations ExclusiveHolder Flight
    FlightCaller FlightFinish FlightJoin FlightLeave FlightLookup FlightNotice FlightStatus FlightTable Grant GrantId
    GroupAcquisition GroupRow GroupTable ListCursor ListPage Listed LockCommands LockCommands2 LockDelay LockNotice
    LockQueries LockQueries2 LockQueue LockState LockTable Named OnceClaim OnceRow OnceTable ReleaseReply Request
    SemaphoreHost Settlement TokenBlock Use Waiter`,
  "The key-value machine":
    "KvChanges KvChangesAfter KvClientParts KvKept KvLongText KvPack KvScan KvScanned KvState KvWanted",
  "The jobs machine": `AttemptOutcome DueSchedule FireInput FollowAnswer FollowInput FoundSchedule JobsCommands JobsNotice
    JobsQueries ListInput NamePage NamePageInput PruneInput ScheduleInput TakenJob WorkInput WorkReply`,
};
