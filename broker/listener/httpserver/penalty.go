package httpserver

import (
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker/auth"
)

// maxPenalties is the maximum number of clients exempted from the connection limit during a failed-login penalty.
const maxPenalties = 250

// Penalize slows down password guessing by delaying the response to a failed login. The delay lasts for auth.LoginPenalty even if the
// client disconnects, but a server shutdown ends it. So that the delay does not lock out other clients, the connection frees its slot in
// the connection limit and is closed after the response. If too many connections are already being penalized, it keeps its slot.
func Penalize(w http.ResponseWriter, r *http.Request) {
	var stopping chan struct{}
	if c, ok := r.Context().Value(connKey{}).(*conn); ok {
		stopping = c.limiter.stopping
		select {
		case c.limiter.penalties <- struct{}{}:
			defer func() { <-c.limiter.penalties }()
			w.Header().Set("Connection", "close")
			c.release()
		default:
		}
	}
	select {
	case <-time.After(auth.LoginPenalty):
	case <-stopping:
	}
}
