package statefields

const onlyStreams = "only a stream has a value, and streams do not move"

// queueGroup declares queue.State.
var queueGroup = declarations{
	"queue.State": {
		stored("queues"),
		stored("flows retained").notIn(Move, "they belong to MQTT sessions and topics, which stay in their group"),
		stored("claims").notIn(Backup, "an interrupted handover starts again, which can duplicate its message"),
		stored("sessions level freeze accounting segments").notIn(Backup|Standby|Move, "they describe this group's log, files and edges"),
		stored("txs").notIn(Backup|Standby, "a cut has each transaction entirely or not at all").
			notIn(Move, "a queue is not held while a prepared transaction concerns it"),
		stored("presettled").notIn(Backup|Standby, "a reservation belongs to one leader; a switchover removes its messages from the copy").
			notIn(Move, "a queue is not held while it has a reservation"),
		stored("lineage").notIn(Backup|Standby|Move, "it identifies the entries of this group's log"),
		stored("losses excess").notIn(Backup|Standby, "they record what has happened in this cluster"),
		stored("relocations").notIn(Backup|Standby, "each cluster places its own queues"),
		stored("windowLimit").notIn(Backup|Standby|Move, "the leader of each group derives it from the memory of the group's nodes"),
		derived("totals pending transit"),
		local("holding settings opened promoted snapshot recordings index changed applies touched load"),
		local("trial"), // empty, except in the builds for upgrade tests
	},
	"queue.Relocation": {
		stored("holds"),
		stored("Notes").notIn(Move, "they end when the queue is served, and a test of their own follows them until then"),
		stored("trail").notIn(Move, "the source adds its own terms"),
		stored("Number Phase Partial writer since").notIn(Move, "each group records its own part in a move"),
		local("changed"),
	},
	"queue.progress":        {stored("epoch seq refused voided")},
	"queue.refusal":         {stored("seq ordinals sealed")},
	"queue.Totals":          {derived("Messages Bytes DeadLetters Unfinished Scheduled ScheduledBytes DeduplicationIDs HeldIDs")},
	"queue.accounting":      {derived("enabled"), local("observer term settings removals")},
	"queue.presettledRange": {stored("Range term")},
	"queue.FreezeState":     {stored("Epoch Frozen Damaged History")},
	"queue.losses":          {stored("ranges"), stored("retainedFrom").notIn(Move, onlyStreams)},
	"queue.excess":          {stored("next messages bytes")},
	"lineage.History":       {stored("terms")},
	"lineage.Point":         {stored("Term Began Index")},
	"ident.Range":           {stored("First Last")},
	"ident.Ref":             {stored("Index Ordinal")},
	"ident.Stamp":           {stored("Producer Number Floor")},

	// A queue.
	"queue.Queue": {
		stored("id name next bytes list dead producers windows jobs schedule modified List() ScheduledAfter() DeadLetters()"),
		stored("stream").notIn(Move, onlyStreams),
		stored("settings revision").notIn(Backup|Standby, "each cluster computes them from its definitions"),
		stored("sealed").notIn(Backup|Standby, "a deletion counts only once it has reached the definitions").
			notIn(Move, "a queue is not held while it is being deleted"),
		stored("heldMessages heldBytes").notIn(Backup|Standby, "a copy has no consumers"),
		stored("deadBytes").notIn(Backup|Standby, "it is an estimate, and a copy measures the messages that it receives"),
		stored("counts promoted").notIn(Backup|Standby, "they record what has happened in this cluster"),
		derived("inTransit"),
		stored("mark").notIn(Backup, "it becomes Item.Delivered"),
		stored("died").notIn(Backup, "a restore renumbers dead letters"),
		stored("restored").notIn(Backup, "a restore records its own progress"),
		derived("tx"),
		local("added changed countsChanged passedOn place touched deadLetterApply fresh"),
	},
	"queue.Settings": {stored(`Quorum Counting SingleActive Paused MessageTTL Expires MaxLength MaxLengthBytes Overflow VHost
		DeadLetters DeadLettersWait HasDeadLetterKey DeadLetterExchange DeadLetterKey MaxPriority DefaultPriority Retry RetryMin RetryMax
		DeliveryLimit ConsumerTimeout Delays Ageless MaxAge SegmentBytes Local GroupKey Deduplication Controls
		FairKey MaxUnacked UniqueJobs WhileWaiting unknown`),
		stored("Stream").notIn(Move, onlyStreams),
		stored("Name").readAs("queue.Queue.name"),
	},
	"queue.Limit":            {stored("Set N")},
	"queue.LocalLimits":      {stored("MaxAge MaxBytes")},
	"queue.Deduplication":    {stored("TTL Size Header")},
	"queue.Controls":         {stored("DeliveryRate RetryMultiplier RetryJitter ConsumerTimeoutMax")},
	"queue.promotedPosition": {stored("next scheduled deadLetter")},
	"restoring.Record":       {stored("Progress Delivered"), stored("CopiedAt Copying").notIn(Move, onlyStreams)},
	"restoring.Progress":     {stored("Backup Messages Complete Numbered"), stored("Copied DroppedOffsets").notIn(Move, onlyStreams)},

	// Messages, as a queue lists them. A view replaces each Ref with its Message where the logs differ.
	"queue.Item":          {stored("Seq Ref Returned Failed At Priority Delivered Deadline Modification")},
	"queue.DeadLetter":    {stored("Item Reason Died"), stored("Number").notIn(Backup, "a restore renumbers dead letters")},
	"queue.ScheduledItem": {stored("ScheduleKey Ref Size")},
	"queue.ScheduleKey":   {stored("Due"), stored("Number").notIn(Backup, "a restore renumbers scheduled messages")},
	"queue.Message": {
		stored("Exchange RoutingKey Properties Body Extensions TTL Blind Priority HasPriority Died Hops"),
		local("Stamp DuplicateCheck Moves Passed entryKiB"), // not part of a message that is read from the log
	},
	"queue.Modification": {
		stored("Annotations Uncounted").notIn(Backup, "they become part of Message.Extensions and Item.Failed"),
		stored("NotBefore").notIn(Backup, "the format has no redelivery delay; see docs/protocols/amqp10.md"),
		stored("dead").notIn(Backup|Standby|Move, "a dead letter's modification becomes part of its message"),
	},

	// Messages, as a queue stores them.
	"queue.list":   {stored("chunks"), derived("messages owned"), local("opened groupOpened spare kinds read write")},
	"queue.chunk":  {stored("runs extras"), stored("packed").readAs("queue.Queue.List()"), local("image growing")},
	"queue.packed": {stored("runs"), derived("first messages newest tail minIndex maxIndex size dead"), local("kinds extras counted")},
	"queue.run": {
		stored("index ordinal").readAs("queue.Item.Ref"),
		stored("at").readAs("queue.Item.At"),
		stored("first count live").readAs("queue.Item.Seq"),
		stored("bytes").readAs("queue.Queue.bytes"),
	},
	"queue.extra": {
		stored("details death"),
		stored("base settled").readAs("queue.Item.Seq"),
		stored("returned").readAs("queue.Item.Returned"),
		local("shared"),
	},
	"queue.details": {
		stored("failed").readAs("queue.Item.Failed"),
		stored("ttls").readAs("queue.Item.Deadline"),
		stored("priorities").readAs("queue.Item.Priority"),
		stored("sizes").readAs("queue.Queue.bytes"),
		stored("owner").readAs("queue.list.owned queue.Message.Extensions"),
	},
	"queue.death": {
		stored("reason at").readAs("queue.DeadLetter.Reason queue.DeadLetter.Died"),
		stored("refused shift").readAs("queue.Item.Seq"),
	},
	"queue.modifications": {stored("bySeq").copiedAs("queue.Item.Modification"), derived("bytes")},
	"queue.schedule": {
		stored("pages messages bytes"),
		stored("last").notIn(Backup, "a restore renumbers scheduled messages"),
		stored("owners").copiedAs("queue.Message.Extensions"),
		local("earliest earliestKnown duesChanged"),
	},
	"queue.schedulePage":    {stored("records"), local("earliest shared")},
	"queue.scheduledRecord": {stored("tag size"), stored("number index ordinal").copiedAs("queue.ScheduleKey.Number queue.ScheduledItem.Ref")},

	// Deduplication.
	"queue.producers": {
		stored("byID"),
		stored("order").notIn(Backup|Standby, "a copy expires and evicts producers by itself"),
		derived("numbers"),
	},
	"queue.producer": {
		stored("id numbers"),
		stored("floor").notIn(Backup, "a backup has only the stamps of unfinished MQTT flows"),
		stored("used").notIn(Backup|Standby, "a copy expires and evicts producers by itself"),
		local("changed"),
	},
	"queue.windows": {stored("list"), stored("dropped").notIn(Backup, "a restored queue's statistics start at zero"), derived("ids")},
	"queue.window":  {stored("exchange settings blocks"), local("base first end newest peak")},
	"jobids.Table": {
		stored("QueuedEntries() ScheduledEntries()"),
		stored("lists").readAs("jobids.Table.QueuedEntries() jobids.Table.ScheduledEntries()"),
		derived("taken entries"),
		local("peak Dropped"),
	},
	"jobids.page":  {stored("entries"), local("dropped shared")},
	"jobids.Entry": {stored("Digest"), stored("Number").notIn(Backup, "a restore renumbers scheduled messages")},

	// Transactions.
	"queue.transactions": {stored("coordinators prepared decisions"), derived("holds")},
	"queue.coordinator":  {stored("epoch floor records")},
	"queue.txRecord":     {stored("number result")},
	"queue.TxResult":     {stored("Status Refusal")},
	"queue.TxRefusal":    {stored("Reason Queue")},
	"queue.TxID":         {stored("Coordinator Number")},
	"queue.Session":      {stored("Incarnation Epoch")},
	"queue.TxTarget":     {stored("Group Home Epoch")},
	"queue.PreparedPart": {stored("ID Primary Index Sections Owner Settlements")},
	"queue.TxSettlement": {stored("Queue Outcome Returned Bytes Ranges")},
	"queue.Section": {
		stored("Queues First Count Bytes"),
		derived("Timed Ranked Moves Extended Stamped Scheduled Checked Sequenced SubBatches interleaved"), // false in a prepared part
	},
	"queue.txHold": {derived("messages bytes locks")},
	"queue.txLock": {derived("Range part")},

	// Streams.
	"queue.streamState": {
		stored("offsets publishers"),
		stored("archive").copiedAs("queue.Queue.List()"),
		local("offsetsChanged publishersChanged caughtUpAt"),
	},
	"tracking.Publishers":  {stored("order"), derived("byName")},
	"tracking.Publisher":   {stored("NamedValue Stored"), stored("Declaration").notIn(Backup|Standby, "it names a node of this cluster")},
	"tracking.NamedValue":  {stored("Name Value")},
	"tracking.Declaration": {stored("Generation Node Epoch")},
	"archive.List":         {stored("files Pending"), derived("messages bytes runs owned offloaded offloadedBytes")},
	"archive.File":         {stored("Segment Runs LastChunk Owners")},
	"archive.Segment":      {stored("Number Queue First Last Bytes Oldest Newest Size Checksum Chunked Offloaded Uploader gaps")},
	"archive.Share":        {stored("Owner Bytes")},
	"archive.Index":        {stored("Last History"), derived("places local"), local("recent changes repairs")},
	"archive.location":     {derived("list first")},
	"archive.History":      {stored("trimmed deleted lost"), local("replicated")}, // set by the first change or restore at level 5
	"archive.trim":         {stored("through reach")},
	"archive.deletion":     {stored("queue last")},
	"archive.Lost":         {stored("File Count Reason")},
	"gaps.List":            {stored("data"), derived("marks last count")},
	"gaps.gapMark":         {derived("offset end missing")},

	// MQTT.
	"flow.Records": {stored("tree"), derived("bytes")},
	"flow.record": {
		stored("FlowSession").copiedAs("mqttstate.Session.Key mqttstate.Session.Producer"),
		stored("flows data").copiedAs("mqttstate.Session.Inbound mqttstate.Session.Released mqttstate.Session.Pinned mqttstate.Session.Replay"),
		stored("nextNumber").copiedAs("mqttstate.Session.NextNumber"),
		stored("epoch updates").notIn(Backup|Standby, "they order the updates of a connection to this cluster"),
		stored("staleBelow").notIn(Backup|Standby, "a backup treats all handshakes as possibly finished, and a standby omits the stale ones"),
		derived("dataBytes"),
	},
	"flow.FlowSession": {stored("Producer Generation VHost ClientID")},
	"flow.FlowKey":     {stored("Kind Queue ID")},
	"flow.queueClaims": {stored("open"), stored("epoch producer issued").notIn(Standby, "a promoted standby stamps new claims as a new producer")},
	"flow.Claim":       {stored("Seq ClientID Session Stamp")},
	"retained.Store":   {stored("View")},
	"retained.View": {
		stored("vhosts"),
		stored("batches serial version ledger").notIn(Backup|Standby, "they order and count the updates in this cluster"),
	},
	"retained.Index":       {stored("vhost messages bytes"), stored("topics").copiedAs("mqttstate.State.retained"), derived("refs deadlines")},
	"retained.batchResult": {stored("Sender statuses")},
	"retained.Sender":      {stored("Node Epoch Number")},
	"retained.Ledger":      {stored("Stored Replaced Deleted Expired Lost"), derived("Messages Bytes")},
}
