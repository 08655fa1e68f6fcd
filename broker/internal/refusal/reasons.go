package refusal

// Kind says what was refused. Nodes exchange these values, so they must not change.
type Kind string

// The kinds of refusals.
const (
	Publish  Kind = "publish"  // a published message reached no queue, or a queue did not store it
	Request  Kind = "request"  // a login, a connection or any other request of a client failed
	Delivery Kind = "delivery" // a subscriber did not get a message
	Retry    Kind = "retry"    // consumers have rejected one message more than MaxRetries times, and it came back each time
)

// MaxRetries is the number of times that one queue may dead-letter the same rejected message before that counts as a loop.
const MaxRetries = 10

// Reason says why something was refused. It is a metric label, and the cause of a finding.
type Reason string

// The reasons for both publishes and requests.
const (
	AccessRefused      Reason = "access_refused"
	NotFound           Reason = "not_found"
	Locked             Reason = "locked"
	PreconditionFailed Reason = "precondition_failed"
	NotAllowed         Reason = "not_allowed"
	ProtocolError      Reason = "protocol_error"
	Quota              Reason = "quota"
	Unavailable        Reason = "unavailable" // the client was told, and can try again
)

// The reasons for publishes.
const (
	QueueFull          Reason = "queue_full"
	TooLarge           Reason = "too_large" // also for deliveries
	TransactionAborted Reason = "transaction_aborted"
	PublisherReplaced  Reason = "publisher_replaced"
	NotStored          Reason = "not_stored" // like Unavailable, but the publisher did not ask for a confirm
	Unroutable         Reason = "unroutable"
	Returned           Reason = "returned"
)

// The reasons for requests.
const (
	LoginFailed     Reason = "login_failed"
	TLSFailed       Reason = "tls_failed"
	VHostNotFound   Reason = "vhost_not_found"
	ConnectionLimit Reason = "connection_limit"
	ChannelLimit    Reason = "channel_limit"
	QueueLimit      Reason = "queue_limit"
	ClientIDInUse   Reason = "client_id_in_use"
	AckTimeout      Reason = "ack_timeout"
)

// The reasons for deliveries and retries.
const (
	Retention  Reason = "retention"
	SlowClient Reason = "slow_client"
	NoCredit   Reason = "no_credit"
	Rejected   Reason = "rejected"
)

var usualReasons = map[Kind][]Reason{
	Publish: {
		AccessRefused, NotFound, PreconditionFailed, ProtocolError, Quota, Unavailable,
		QueueFull, TooLarge, TransactionAborted, PublisherReplaced, NotStored, Unroutable, Returned,
	},
	Request: {
		AccessRefused, NotFound, Locked, PreconditionFailed, NotAllowed, ProtocolError, Quota, Unavailable,
		LoginFailed, TLSFailed, VHostNotFound, ConnectionLimit, ChannelLimit, QueueLimit, ClientIDInUse, AckTimeout,
	},
	Delivery: {Retention, SlowClient, NoCredit, TooLarge},
}
