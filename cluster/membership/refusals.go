package membership

import (
	"bytes"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
)

// reason says why a node is refused.
type reason int

const (
	otherCluster reason = iota + 1 // the peer belongs to another cluster
	nameTaken                      // another live node has the peer's name
	ownName                        // the peer has this node's name
	ownIdentity                    // the peer is a later process of this node
	predecessor                    // the peer is an earlier process of a known node; logged only at debug level
	tooMany                        // the table is full
)

// refusalMark is the prefix of every error that refuses a member. Refusals are logged where they occur, so callers check for the prefix to
// avoid logging a failed join twice. They cannot check the error's type, because memberlist preserves only its text.
const refusalMark = "refused: "

// refusal is an error that says why a node is not accepted as a member.
type refusal struct {
	reason reason
	node   Member // the refused node
	known  Member // the existing member that conflicts with the refused peer
}

func (r *refusal) Error() string {
	text := refusalMark
	switch r.reason {
	case otherCluster:
		text += fmt.Sprintf("%s belongs to another cluster (%s; this cluster is %s)", r.node.ID, r.node.ClusterID, r.known.ClusterID)
	case nameTaken:
		text += fmt.Sprintf("%s has the same name as the running node %s at %s", r.node.ID, r.known.ID, r.known.GossipAddr)
	case ownName:
		text += fmt.Sprintf("%s has the same name as this node, %s", r.node.ID, r.known.ID)
	case ownIdentity:
		text += fmt.Sprintf("a newer process of %s exists (epoch %d; this process has epoch %d); "+
			"check whether this data directory was copied or restored from an old backup",
			r.node.ID, r.node.Epoch, r.known.Epoch)
	case predecessor:
		text += fmt.Sprintf("%s has restarted (stale epoch %d, current epoch %d)", r.node.ID, r.node.Epoch, r.known.Epoch)
	case tooMany:
		text += fmt.Sprintf("%s would exceed the limit of %d nodes", r.node.ID, maxMembers)
	}
	return text
}

const (
	repeatAfter      = time.Minute // minimum interval between identical messages
	maxThrottledKeys = 256         // maximum number of keys tracked
	overflowNote     = "overflow"  // key shared by all new messages once maxThrottledKeys is reached
)

// throttledLog logs each warning at most once a minute. Otherwise every gossip packet could repeat the same warning.
type throttledLog struct {
	logger   *slog.Logger
	mismatch secretMismatch

	mu   sync.Mutex
	last map[string]time.Time
}

func newThrottledLog(logger *slog.Logger) *throttledLog {
	return &throttledLog{logger: logger, last: make(map[string]time.Time)}
}

// warn logs a line unless key was used within the last minute.
func (r *throttledLog) warn(key, text string, args ...any) {
	if r.due(key) {
		r.logger.Warn(text, args...)
	}
}

func (r *throttledLog) due(key string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if len(r.last) >= maxThrottledKeys {
		maps.DeleteFunc(r.last, func(_ string, at time.Time) bool { return now.Sub(at) >= repeatAfter })
	}
	if _, known := r.last[key]; !known && len(r.last) >= maxThrottledKeys {
		key = overflowNote
	}
	if at, ok := r.last[key]; ok && now.Sub(at) < repeatAfter {
		return false
	}
	r.last[key] = now
	return true
}

// refused logs a refusal.
func (r *throttledLog) refused(why *refusal) {
	if why.reason == predecessor {
		r.logger.Debug(why.Error())
		return
	}
	key := fmt.Sprint(why.reason, " ", why.node.ID)
	details := []any{"node", why.node.ID, "address", why.node.GossipAddr}
	if why.reason == otherCluster { // peers that run an earlier release send no claim
		details = append(details, "advice", "if a node has lost its disk and does not rejoin, move its data directory aside, which may hold messages, and start it with --seeds")
	}
	r.warn(key, why.Error(), details...)
}

// logBridge forwards memberlist's log output. Most lines concern single packets and probes, and are logged at debug level.
// Lines that matter to an operator become rate-limited warnings.
type logBridge struct{ log *throttledLog }

// notOurs lists substrings of memberlist's log lines about unencrypted gossip or a wrong key. Matching on text is necessary because
// memberlist has no error values for these cases.
var notOurs = [...]string{
	"no installed keys could decrypt",
	"encryption is configured but remote state is not encrypted",
	"remote state is encrypted and encryption is not configured",
	"unacceptable label",
}

// emptyStream is part of memberlist's log line about a connection that was closed before its first byte. An overloaded node does that when
// its deadline passes right after connecting, and so does a TCP health check.
const emptyStream = `stream with unacceptable label ""`

// secretAdvice ends the log lines about mismatched secrets.
const secretAdvice = "check that all nodes have the same secret. If you are changing the secret, every node must complete a step before any node begins the next"

// wrongSecret reports whether a memberlist message indicates mismatched secrets.
func wrongSecret(text string) bool {
	if strings.Contains(text, emptyStream) {
		return false
	}
	return slices.ContainsFunc(notOurs[:], func(part string) bool { return strings.Contains(text, part) })
}

// Write logs one line of the form "[LEVEL] memberlist: text".
func (b *logBridge) Write(line []byte) (int, error) {
	text := string(bytes.TrimSpace(line))
	from, hasSender := sender(text)
	if hasSender && wrongSecret(text) {
		b.log.mismatch.record("a node at " + from)
		b.log.warn("secret "+from, "refused gossip that is not encrypted with this cluster's secret; "+secretAdvice,
			"from", from, "error", text)
	} else {
		b.log.logger.Debug(text)
	}
	return len(line), nil
}

// sender finds the host in memberlist's "from=host:port".
func sender(text string) (string, bool) {
	_, rest, ok := strings.Cut(text, "from=")
	if !ok {
		return "", false
	}
	addr, _, _ := strings.Cut(rest, " ")
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host, true
	}
	return addr, true
}
