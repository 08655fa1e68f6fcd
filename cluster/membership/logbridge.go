package membership

import (
	"bytes"
	"net"
	"strings"
)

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
	for _, part := range notOurs {
		if strings.Contains(text, part) {
			return true
		}
	}
	return false
}

// Write logs one line of the form "[LEVEL] memberlist: text".
func (b *logBridge) Write(line []byte) (int, error) {
	text := string(bytes.TrimSpace(line))
	from, hasSender := sender(text)
	if hasSender && wrongSecret(text) {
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
