package standby

import (
	"context"
	"errors"
	"io"

	"github.com/warrenmq/warren/internal/standby/pair"
)

// Tag is the user tag that permits the link routes, and nothing else.
const Tag = "standby"

// The kinds of errors that Operator and Link return. Other errors mean that the request may be repeated later.
var (
	ErrInvalid  = errors.New("invalid request")                            // HTTP 400
	ErrConflict = errors.New("not possible in the cluster's current role") // HTTP 409
)

// Operator runs the operator's commands. Each returns the resulting status.
type Operator interface {
	// Status serves GET /api/standby.
	Status(ctx context.Context) (Status, error)
	// Follow serves PUT /api/standby. The caller is the name of the requesting user, or "" on the control socket.
	Follow(ctx context.Context, r FollowRequest, caller string) (Status, error)
	// Forget serves DELETE /api/standby. It ends the pair on a primary.
	Forget(ctx context.Context) (Status, error)
	// ForgetFormer serves DELETE /api/standby?former=true. It clears Status.FormerStandbyPromoted, and keeps the current pair.
	ForgetFormer(ctx context.Context) (Status, error)
	// Switchover serves POST /api/standby/switchover on a standby. It returns when this cluster serves clients, or the attempt has ended.
	Switchover(ctx context.Context, r SwitchoverRequest) (Status, error)
	// AbortSwitchover serves DELETE /api/standby/switchover on a standby.
	AbortSwitchover(ctx context.Context) (Status, error)
	// Promote serves POST /api/standby/promote. It returns when this cluster serves clients. The status has the recovery point that it used.
	Promote(ctx context.Context, r PromoteRequest) (Status, error)
	// Failback serves POST /api/standby/failback on a fenced cluster. It returns when the new copy has begun.
	Failback(ctx context.Context, r FailbackRequest, caller string) (Failback, error)
	// SuspendMaxLag serves PUT and DELETE /api/standby/max-lag/suspension on a primary.
	SuspendMaxLag(ctx context.Context, suspended bool) (Status, error)
}

// FollowRequest makes a cluster the standby of another. For an existing pair, it updates the addresses, credentials and MaxLagSeconds.
type FollowRequest struct {
	URLs     []string `json:"urls"` // management URLs of the primary's nodes, without credentials
	User     string   `json:"user"`
	Password string   `json:"password"`
	CACert   string   `json:"ca_cert,omitempty"` // PEM that verifies the primary; default: the system's authorities

	// OwnURLs are the addresses at which the primary can call this cluster. They default to those of the nodes' management listeners.
	OwnURLs   []string `json:"own_urls,omitempty"`
	OwnCACert string   `json:"own_ca_cert,omitempty"` // PEM that verifies this cluster; default: CACert

	AllowPlaintext bool    `json:"allow_plaintext,omitempty"` // permit http:// URLs of other hosts than the loopback
	Overwrite      bool    `json:"overwrite,omitempty"`
	Recopy         bool    `json:"recopy,omitempty"` // discard the copies that are held, and make them again
	MaxLagSeconds  float64 `json:"max_lag_seconds,omitempty"`
}

// SwitchoverRequest starts a planned switchover.
type SwitchoverRequest struct {
	TimeoutSeconds float64 `json:"timeout_seconds,omitempty"` // default: 60
	DryRun         bool    `json:"dry_run,omitempty"`         // only make the checks
	Force          bool    `json:"force,omitempty"`           // proceed although a check has failed
}

// Check is one result of the checks that precede a switchover.
type Check struct {
	Subject string `json:"subject"`
	Result  string `json:"result"`
	Text    string `json:"text"`
}

// The subjects of checks.
const (
	SubjectHealth   = "health"   // of the standby
	SubjectMessages = "messages" // that are not copied
	SubjectLogins   = "logins"   // that would change
	SubjectReplicas = "replicas" // that the standby cannot keep
	SubjectLevel    = "level"    // whether the old primary can follow
)

// The results of checks. Only CheckFailed prevents a switchover.
const (
	CheckOK      = "ok"
	CheckUnknown = "unknown"
	CheckWarning = "warning"
	CheckFailed  = "failed"
)

// PromoteRequest promotes a standby or a fenced cluster without its peer.
type PromoteRequest struct {
	Force           bool `json:"force"`                      // required
	AllowIncomplete bool `json:"allow_incomplete,omitempty"` // a standby need not have a recovery point
}

// Link serves the calls of the peer: POST /api/standby/link/NAME, for a user with Tag.
type Link interface {
	// Serve handles one call, and bounds what it reads. If it returns an error, it has written nothing. Otherwise the response is
	// complete, or reports its own failure.
	Serve(ctx context.Context, name string, request io.Reader, response Response) error
}

// Response is the body of a response to the peer. A Write fails if the peer has read nothing for 30 s.
type Response interface {
	io.Writer
	Flush() error
}

// The names of the link's calls.
const (
	CallPair      = "pair"      // a cluster asks to become the standby
	CallExchange  = "exchange"  // the clusters tell each other their roles
	CallRound     = "round"     // the standby asks for a round; see package round
	CallPositions = "positions" // a fenced cluster asks what had been copied when its peer was promoted
	CallFailback  = "failback"  // a fenced cluster appends its unreplicated messages to the new primary's queues
)

// Caller calls the peer's Link.
type Caller interface {
	// Call tries the peer's URLs, starting with the last one that worked. A Read of the response fails after 30 s without data.
	// A refusal by the peer wraps ErrInvalid or ErrConflict. The error names the cause and the remedy, and contains no password.
	Call(ctx context.Context, peer pair.Peer, name string, request []byte) (io.ReadCloser, error)
}
