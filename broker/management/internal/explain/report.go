// Package explain reports where a message would be routed and why, without publishing it.
//
// The matchers of package routing decide which bindings match (routing.Probe). This package follows the matches from exchange to exchange,
// and describes them. It reads the definitions in short steps and matches outside their lock, and never locks the routing table.
// A report names only the exchanges, queues and bindings that the virtual host's listings show.
package explain

// The limits of one report. docs/reference/limits.md lists the main ones.
const (
	MaxPropertyBytes = 128 << 10 // the encoded properties, including the headers
	MaxCopyKeys      = 100       // CC and BCC keys

	maxBindings  = 250_000 // bindings examined; see weight
	maxSteps     = 500     // exchanges visited, including the routes of dead letters
	maxQueues    = 100     // queues listed per route
	maxMatched   = 100     // matching bindings listed per exchange
	maxUnmatched = 10      // other bindings listed per exchange
	maxNames     = 20_000  // names searched for one that is similar to a missing queue or exchange
)

// The values of Route.Outcome.
const (
	Routed     = "routed"     // at least one queue gets the message
	Possible   = "possible"   // a queue may get the message, depending on chance or on the publisher
	Unroutable = "unroutable" // no queue gets the message
	Refused    = "refused"    // the publish would fail
	Unknown    = "unknown"    // a limit was reached before a queue was found
)

// Report is the route of a message, and the routes of its dead letters.
type Report struct {
	Route
	// DeadLetters has an entry for each listed queue that has a dead-letter exchange.
	DeadLetters []DeadLetterRoute `json:"dead_letters"`
}

// DeadLetterRoute is the route that the message would take if a consumer of a queue rejected it.
type DeadLetterRoute struct {
	Queue string `json:"queue"`
	Route
}

// Route is the way of a message from one exchange.
type Route struct {
	Exchange   string         `json:"exchange"`
	RoutingKey string         `json:"routing_key"`
	Outcome    string         `json:"outcome"`
	Summary    string         `json:"summary"`
	Incomplete bool           `json:"incomplete"` // a limit was reached, so more queues may get the message
	Queues     []ReachedQueue `json:"queues"`
	QueueCount int            `json:"queue_count"` // including the queues that are not listed
	Steps      []RouteStep    `json:"steps"`       // the exchanges that the message visits, starting with Exchange
}

// ReachedQueue is a queue that gets the message.
type ReachedQueue struct {
	Name               string  `json:"name"`
	Candidate          bool    `json:"candidate"` // the queue gets the message only if a random exchange picks its path
	DeadLetterExchange *string `json:"dead_letter_exchange"`
}

// RouteStep is the handling of the message by one exchange.
type RouteStep struct {
	Exchange       string          `json:"exchange"`
	Type           string          `json:"type"`
	Missing        bool            `json:"missing"`
	Notes          []string        `json:"notes"`
	Matched        []RouteBinding  `json:"matched"`
	MatchedCount   int             `json:"matched_count"`
	Unmatched      []RouteBinding  `json:"unmatched"` // near misses first
	UnmatchedCount int             `json:"unmatched_count"`
	Alternate      *RouteAlternate `json:"alternate,omitempty"`
}

// RouteBinding is a binding of a step's exchange.
type RouteBinding struct {
	Destination     string         `json:"destination"`
	DestinationType string         `json:"destination_type"`
	RoutingKey      string         `json:"routing_key"`
	Arguments       map[string]any `json:"arguments"`
	Candidate       bool           `json:"candidate,omitempty"`
	Step            *int           `json:"step,omitempty"`   // for a matching binding to an exchange, the index in Route.Steps
	Reason          string         `json:"reason,omitempty"` // why the destination does not get the message through this binding
	NearMiss        bool           `json:"near_miss,omitempty"`
}

// RouteAlternate is the alternate exchange of a step's exchange.
type RouteAlternate struct {
	Exchange string `json:"exchange"`
	Source   string `json:"source"` // "argument" or "policy"
	Missing  bool   `json:"missing"`
	Used     bool   `json:"used"`
	Step     *int   `json:"step,omitempty"` // the index in Route.Steps, if the exchange is used and exists
}
