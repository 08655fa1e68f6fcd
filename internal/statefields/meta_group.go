package statefields

// metaGroup declares the state of the meta group.
var metaGroup = declarations{
	"meta.state": {
		stored("topology users permissions topics limits mqtt workers"),
		stored("applied clusterID expect nodes groups removed lastGroup forgotten level imported sessions pair lineage").
			notIn(Backup|Standby, "they describe this cluster and its nodes"),
		local("known unsupported"),
	},
	"meta.Node":      {stored("ID Name Zone PeerAddr AMQPAddr Version Epoch Joined Since Ended Drained Level Retiring DeleteNonDurable")},
	"meta.GroupInfo": {stored("ID Origin Initial Replicas Target Preferred Chosen Size Term Index Life Heir Empty RecoveryStamp Orphans Unlisted EmptyAt")},
	"meta.session":   {stored("epoch floor done lastMQTT")},
	"pair.State": {stored(`Version ID Role Generation Odd Peer URLs Shift UsedIDs LocalUsers MaxLag MaxLagSuspended Closed Frozen ClosedAt
		Epoch ForcedEpoch CopyEpoch Switchover Promotion Forgotten Former Progress Recopy`)},
	"pair.Peer":       {stored("ClusterID Name URLs User Password CACert Role Generation CallError Faults")},
	"pair.Switchover": {stored("Attempt Active Deadline")},
	"pair.Promotion":  {stored("At Forced FromStandby RecoveryPoint GivenUp History Held RetainedIndex RetainedEntry NextQueue")},
	"pair.Former":     {stored("ID Generation Promoted")},
	"pair.Forgotten":  {stored("ID Generation Shift Epoch Promotion")},
	"pair.Progress": {stored(`Since Reported Point PrimaryPoint Final RecoveryEpochs BytesLeft Error Stopped History LostRetained GivenUp
		Behind OwnEpochs RetainedIndex RetainedEntry`)},
	"pair.Behind": {stored("Point PrimaryPoint Unavailable Held HeldAt Reason Waiting")},

	// Users.
	"auth.User":            {stored("Name PasswordHash HashingAlgorithm Tags")},
	"auth.Permission":      {stored("User VHost Configure Write Read")},
	"auth.TopicPermission": {stored("User VHost Exchange Write Read")},
	"meta.accessTable":     {stored("values"), derived("byUser byVHost")},
	"meta.accessKey":       {stored("user vhost exchange")},

	// Definitions.
	"topology.Topology": {
		stored("vhosts parameters links"),
		stored("lastID serial linkRevision").notIn(Backup|Standby, "each cluster has its own counters, which a standby only raises"),
		stored("skips").notIn(Backup|Standby, "they describe this cluster's counters"),
		derived("queueIndexes used parameterKeys linkCount level"),
		local("arguments revisions work prepared deletion appliedIndex announced closed"),
	},
	"topology.queueIndexes": {derived("byID paused moving owned homes groups resizing apart")},
	"topology.skips":        {stored("revision usedIDs ranges recoveries")},
	"topology.idRange":      {stored("first last")},
	"topology.usage":        {derived("queues exchanges")},
	"topology.vhost":        {stored("name def limits exchanges queues hidden bindings policies"), derived("sorted replies"), local("edits")},
	"topology.VHost":        {stored("Name Description Tags DefaultQueueType Protected")},
	"topology.Exchange": {
		stored("VHost Name Type Durable AutoDelete Internal Arguments DelayQueue HistoryQueue sinceLevel3"),
		stored("Serial").notIn(Backup, "a restore declares the exchange again"),
		derived("alternate hasAlternate deduplication"),
	},
	"topology.QueueMove": {stored("Number Arrival From To Active Pinned Reason Failure Recovered Copied Total wasPinned")},
	"topology.Queue": {
		stored("ID VHost Name Durable AutoDelete Arguments User Paused Delays Keeps sinceLevel3 sinceLevel4"),
		stored("Group move").notIn(Backup|Standby, "each cluster places its own queues"),
		stored("Replicas").notIn(Backup|Standby, "it is relative to this cluster's group; a backup and a standby carry the effective count"),
		stored("Exclusive Owner Home HomeEpoch").notIn(Backup|Standby, "they tie a queue to a connection or a node of this cluster"),
		stored("aside").notIn(Backup|Standby, "a standby sets it on a queue that its primary no longer has"),
	},
	"topology.Decimal":        {stored("Scale Value")},
	"topology.bindingIndex":   {stored("bySource"), derived("byDestination")},
	"topology.indexedBinding": {stored("Binding"), derived("encoded")},
	"topology.Binding": {
		stored("VHost Source Destination ToExchange RoutingKey Arguments"),
		stored("Serial").notIn(Backup, "a restore binds again, and keeps the order where routing depends on it"),
	},
	"topology.policies":          {stored("user operator"), derived("effective"), local("merger")},
	"topology.effectivePolicies": {derived("user operator")},
	"topology.rules":             {stored("byName"), derived("set")},
	"policy.Policy":              {stored("Name Pattern ApplyTo Priority Definition"), derived("chain")},
	"policy.Set":                 {derived("ranked")}, // equal sets have equal chunks only if they never had over 64 policies
	"policy.compiled":            {derived("policy prefix kinds"), local("pattern")},
	"topology.parameterKey":      {stored("vhost component name")},
	"topology.Parameter":         {stored("VHost Component Name Value")},
	"topology.Link":              {stored("Pause"), stored("Revision").notIn(Backup, "a restore sets the parameter again")},

	// Shovels and federation links.
	"workerstate.State": {stored("records"), stored("generation").notIn(Backup|Standby, "each cluster assigns its own workers")},
	"workerstate.Record": {
		stored("Key Checkpoint"),
		stored("Revision").notIn(Backup, "a restore sets the parameter again"),
		stored("Owner Stopping Removed savedGeneration savedSequence").notIn(Backup|Standby, "each cluster assigns its own workers"),
	},
	"workerstate.Key":        {stored("Kind VHost Name")},
	"workerstate.Assignment": {stored("Process Generation")},
	"workerstate.Process":    {stored("Node Epoch")},

	// MQTT.
	"mqttstate.State": {
		stored("sessions shares retained"),
		stored("serial moved").notIn(Backup|Standby, "they order the changes in this cluster"),
		stored("wills willProducer").notIn(Backup|Standby, "only the cluster that had the connection publishes its will"),
		derived("owned timers pendingWills sessionBytes offline flowGroups willBytes retainedCount retainedBytes"),
		local("revision"),
	},
	"mqttstate.Session": {
		stored("Key Producer User Expiry Disconnected HasQueue Inbound Released Pinned Shares Replay"),
		stored("Generation").notIn(Backup, "a restore creates the session again"),
		stored("NextNumber").notIn(Standby, "it changes with each message, so a promotion jumps beyond it"),
		stored("Owner Will Flows").notIn(Backup|Standby, "they belong to a connection or a queue group of this cluster"),
	},
	"mqttstate.Key":          {stored("VHost ClientID")},
	"mqttstate.Owner":        {stored("Process Connection")},
	"mqttstate.Process":      {stored("Node Epoch")},
	"mqttstate.Will":         {stored("Message Retain Delay InternalUser")},
	"mqttstate.PendingWill":  {stored("Key ID User Will NotRetained")},
	"mqttstate.Inbound":      {stored("PacketID Number")},
	"mqttstate.Delivery":     {stored("Queue Seq")},
	"mqttstate.Pinned":       {stored("Delivery QoS")},
	"mqttstate.ReplayNote":   {stored("Number Data")},
	"mqttstate.FlowLocation": {stored("Group Epoch")},
	"mqttstate.Share":        {stored("Name Filter Options ID")},
	"mqttstate.shareKey":     {stored("vhost name filter")},
	"mqttstate.share": {
		stored("producer issued claims").notIn(Backup|Standby, "from level 4, new claims are in queue.State.claims"),
		derived("members"),
	},
	"mqttstate.claim":        {stored("delivery clientID session stamp")},
	"mqttstate.Retained":     {stored("Message Stored")},
	"mqttstate.Message":      {stored("Topic QoS Payload Properties Expiry ClientID")},
	"mqttstate.retainedMove": {stored("group forwards")},
	"mqttstate.Forward":      {stored("Serial Action VHost Message")},
	"mqttstate.timer":        {derived("at retained key")},
	"topicfilter.Topics":     {stored("tree")},
	"topicfilter.topicEntry": {stored("topic value")},
}
