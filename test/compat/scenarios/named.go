package scenarios

// Difference is a deliberate difference between Warren and RabbitMQ. Any other
// difference between two transcripts is a bug.
type Difference struct {
	Row              string // the compatibility row that requires the difference
	RabbitMQ, Warren string
}

// Differences lists Warren's deliberate differences from both RabbitMQ 3.10 and 4.x. It includes all of compatibility section Q, plus the
// differences documented in other sections.
func Differences() []Difference {
	return []Difference{
		{"Q1", "4.x refuses quorum queues that are exclusive, auto-delete, non-durable or server-named, or that have x-max-priority. It also refuses if-unused, if-empty, exclusive consumers and global prefetch on quorum queues",
			"Accepts all of these, with the same meaning as for classic queues"},
		{"Q2", "4.3 closes the connection with 541 when a client declares a queue that is neither durable nor exclusive",
			"Accepts the queue. It lives on one node, or is replicated with --replicate-transient"},
		{"Q3", "4.3 ignores the global flag of basic.qos",
			"Applies a global prefetch limit to all consumers of the channel together"},
		{"Q4", "Closes the connection with 540 on basic.recover without requeue, and on channel.flow with active=false",
			"Implements both"},
		{"Q5", "An alarm on one node blocks all publishers in the cluster",
			"Blocks a publisher only if its queue's leader, or a majority of the queue's replicas, has an alarm"},
		{"Q6", "A message expires only at the head of its queue",
			"A message expires at any position in its queue"},
		{"Q7", "Without a majority, publishers wait indefinitely and declarations wait for 30 s",
			"Publishes and declarations fail within a time limit. A publish gets basic.nack, and a declaration gets error 541 with the reason"},
		{"Q8", "Dead-lettered messages can be lost, unless x-dead-letter-strategy and x-overflow are set to prevent it",
			"Keeps a dead-lettered message until all target queues have it. A drop-head queue refuses new messages once the pending dead-lettered messages exceed its length limit. For this check, a limit below 10,000 messages or 64 MiB is raised to that value"},
		{"Q9", "Before 4.3, every requeue counts toward the delivery limit. Since 4.3, basic.nack does not count",
			"Supports both rules, selected by --delivery-count-semantics. Quorum queues use the 4.3 rule by default. A requeue that the broker causes never counts"},
		{"Q10", "4.1 and later refuse a frame_max below 8192",
			"Accepts a frame_max of 4096 or more"},
		{"A8", "Closes the socket when a frame before connection.tune is larger than 8192 bytes",
			"Sends error 501 before closing the socket"},
		{"A10", "Closes the socket or sends an unrelated error when a method is unknown or its table cannot be decoded",
			"Sends 503 for an unknown method and 501 for a decoding error, with details"},
		{"B5", "Closes the socket after 3 s when the SASL mechanism is unknown or the response is malformed",
			"Sends 503 for an unknown mechanism and 502 for a malformed response"},
		{"B21", "Closes the socket after 3 s when a handshake method arrives out of order",
			"Sends 504, or 505 if the frame is on a channel other than 0"},
		{"E13", "Refuses quorum queue arguments, such as x-delivery-limit and x-dead-letter-strategy, on classic queues",
			"Accepts them on classic queues, with the same meaning"},
		{"E17", "Redeclaring a quorum queue does not reset x-expires, so the queue and its messages are deleted even if clients keep declaring it",
			"Counts every declaration as use, for every queue type"},
		{"H11", "4.3 applies the consumer timeout only to quorum queues",
			"Applies the same timeout behavior to classic queues too. With consumer-timeout-action set to close, it closes the channel, as 4.2 does"},
		{"I6", `A commit that a queue refuses fails with "partial tx completion", and the rest of the transaction may have taken effect`,
			`A commit is atomic. It fails with "transaction aborted, nothing was committed" and the reason, also if a message that it acknowledges was redelivered in the meantime`},
		{"J9", "Pending dead-lettered messages are discarded when their queue is deleted, is purged or expires",
			"A deleted or expired queue keeps forwarding them for up to 30 s. A purge does not affect them"},
		{"K14", "Existing consumers keep working after a permission is revoked, and so do channels that have cached the permission",
			"Revokes the permission immediately, and cancels the affected consumers"},
	}
}

// Kept lists the cases in which Warren follows RabbitMQ 3.10 instead of 4.x.
func Kept() []Difference {
	return []Difference{
		{"D15", "In 4.x, timestamps never match in a headers exchange",
			"Equal timestamps match"},
		{"G5", "4.x sorts headers by name and drops duplicates",
			"Delivers headers as they were published"},
		{"G6", "4.x accepts a delivery mode above 2",
			"Refuses the message with 406"},
		{"G7", "4.x normalizes the expiration property, for example from 060000 to 60000",
			"Delivers the property as it was published"},
		{"H21", "When 4.2 refuses basic.get on a queue with a single active consumer, the error text gives the queue type as an Erlang module name",
			"The error text says quorum"},
		{"J8", "4.x keeps the CC header of a message that is dead-lettered with x-dead-letter-routing-key",
			"Removes the header"},
		{"N1", "4.x sets delivery mode 1 on stream messages that were published without a delivery mode",
			"Delivers them as they were published"},
		{"O2", "4.x refuses a policy with queue mirroring keys such as ha-mode",
			"Accepts the keys and ignores them"},
	}
}
